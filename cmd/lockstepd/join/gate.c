#include "cmd/lockstepd/join/gate.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstepd/join/protection.h"
#include "cmd/lockstepd/join/publish.h"
#include "cmd/lockstepd/join/tokens.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/join/joining_node.h"
#include "cmd/lockstepd/node/join/removed_certs.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "store/search.h"

#define TICK_MS 100u
#define PUBLISH_MS 400u

/* --- What the cluster asks for ------------------------------------------------------------------------------------ */

void gate_measure_data(struct node *node, struct join_requirements *terms)
{
    const struct config *c = node_config(node);
    const uint64_t each = c->maxmemory != 0 && c->maxmemory < c->maxmemory_safe ? c->maxmemory : c->maxmemory_safe;
    struct replica_info info;

    for (unsigned i = 0; i < node_groups(node); i++) {
        replica_info(group_replica(node_group(node, i)), &info);
        terms->data_bytes += store_charged_memory(group_store(node_group(node, i)));
        terms->disk_bytes += info.snapshot.file_bytes + info.log_bytes_since;
    }
    /* With tiering the limit depends on the data, so it is raised only to the size of the existing data. */
    terms->limit_bytes = each * node_groups(node);
    if (c->maxmemory_cold > 0 && terms->data_bytes > terms->limit_bytes) {
        terms->limit_bytes = terms->data_bytes;
    }
}

/* Returns the requirements for joining. They point to texts that are written to `name` and `password`. */
static struct join_requirements find_requirements(const struct gate *gate, char name[RECORD_BYTES],
                                                  char password[RECORD_BYTES])
{
    struct join_requirements terms = {.name = profile_cluster_name(gate->config),
                                      .feature_level = replica_feature_level_newest(group_replica(gate->first_group))};

    if (terms.name[0] == '\0') {
        terms.name = records_read(gate->first_group, RECORD_CLUSTER_NAME, name) ? name : gate->config->cluster_name;
    }
    protection_find(gate, &terms, password);
    gate_measure_data(gate->node, &terms);
    return terms;
}

/* --- What the node has proved ------------------------------------------------------------------------------------- */

/* Whoever may add a member may also bring a spare. */
static bool may_add_members(const struct permissions *permissions, const struct acl_user *user)
{
    return user->enabled && permissions_permit(permissions, user, "lockstep", "member");
}

static bool has_password_of(const struct acl_user *user, struct iovec claim, const struct profile *profile)
{
    bool has = false;

    for (unsigned i = 0; i < user->passwords.n && !has; i++) {
        has = proof_mac_fits(user->passwords.at[i], claim, profile->password_proof);
    }
    return has;
}

static enum credential proved_credential(const struct gate *gate, struct iovec claim, const struct profile *profile)
{
    const struct acl_users *users = &gate->permissions->users;
    char key[PROOF_TEXT_BYTES];

    for (unsigned i = 0; i < users->n && (profile->safeguards & SAFEGUARD_PASSWORD) != 0; i++) {
        if (may_add_members(gate->permissions, users->at[i]) && has_password_of(users->at[i], claim, profile)) {
            return CREDENTIAL_PASSWORD;
        }
    }
    hex_format(key, profile->token_key, PROOF_BYTES);
    return tokens_has(gate->first_group, key) && proof_signature_fits(profile->token_key, claim, profile->token_proof)
               ? CREDENTIAL_TOKEN
               : CREDENTIAL_NONE;
}

static void verify_proofs(const struct gate *gate, const struct join_requirements *terms,
                          const struct gate_candidate *c, struct applicant *applicant)
{
    const struct profile *profile = &c->result->profile;
    struct profile_claim claim = profile_claim(profile, c->result->nonce, &c->node);
    const struct iovec message = {&claim, sizeof claim};
    const uint32_t in_force = SAFEGUARD_PASSWORD | SAFEGUARD_SHARED_USERS;
    const bool is_compared = terms->password != NULL && (profile->safeguards & in_force) == in_force;
    const bool fits = is_compared && terms->password[0] != '\0' &&
                      proof_mac_fits(terms->password + 1, message, profile->password_proof);

    if (applicant->credential == CREDENTIAL_NONE) {
        applicant->credential = fits ? CREDENTIAL_PASSWORD : proved_credential(gate, message, profile);
    }
    applicant->has_other_password = is_compared && !fits;
}

/* --- The step ----------------------------------------------------------------------------------------------------- */

bool gate_check(struct gate *gate, struct gate_candidate *c)
{
    char name[RECORD_BYTES], password[RECORD_BYTES], removed_node[RECORD_BYTES];
    const struct join_requirements terms = find_requirements(gate, name, password);
    const bool is_removed = removed_certs_find(gate->first_group, c->key, removed_node) &&
                            !removed_certs_is_in_use(gate->first_group, gate->config, c->key, 0);
    struct applicant applicant = {.kind = c->kind,
                                  .credential = c->credential,
                                  .is_expected = c->is_expected || c->credential == CREDENTIAL_COMMAND,
                                  .profile = c->result->outcome == JOIN_PROBE_ANSWERED ? &c->result->profile : NULL,
                                  .failure = c->result->outcome == JOIN_PROBE_FAILED ? c->result->failure : NULL,
                                  .is_old = c->is_old || c->result->outcome == JOIN_PROBE_OLD,
                                  .removed_node = is_removed ? removed_node : NULL};

    if (applicant.profile != NULL) {
        verify_proofs(gate, &terms, c, &applicant);
    }
    c->credential = applicant.credential;
    const bool admits = rules_admit(&terms, &applicant, c->refusal);
    log_clean(c->refusal); /* the refusal may quote text from the other node */
    return admits;
}

void gate_report(struct gate *gate, struct session *session, const struct gate_candidate *c)
{
    char address[sizeof c->node.host + 16];
    const struct audit_admission line = {.address = address,
                                         .credential = credential_name(c->credential),
                                         .is_checked = c->result != NULL && c->result->outcome == JOIN_PROBE_ANSWERED,
                                         .refusal = c->refusal[0] != '\0' ? c->refusal : NULL};

    (void)snprintf(address, sizeof address, strchr(c->node.host, ':') != NULL ? "[%s]:%u" : "%s:%u", c->node.host,
                   c->node.port);
    if (line.refusal != NULL) {
        node_log(gate->node, LOG_LEVEL_WARNING, "the %s at %s is not admitted: %s",
                 c->kind == APPLICANT_SPARE ? "spare" : "node", address, c->refusal);
    } else {
        node_log(gate->node, LOG_LEVEL_INFO, "the node at %s is admitted (credential: %s)%s", address,
                 line.credential != NULL ? line.credential : "none",
                 line.is_checked ? "" : ", unchecked: it does not answer, or runs a version before 0.5.0");
    }
    audit_admission(gate->sessions, session, &line);
}

void gate_notify(struct gate *gate, const struct gate_candidate *c)
{
    struct join_decision verdict = {0};

    if (c->result->outcome == JOIN_PROBE_ANSWERED) {
        verdict.admitted = c->refusal[0] == '\0' ? c->result->profile.process : 0;
        memcpy(verdict.refusal, c->refusal, strlen(c->refusal));
        probes_begin(&gate->probes, &c->node, &verdict);
    }
}

/* --- Commands ----------------------------------------------------------------------------------------------------- */

void gate_begin(struct gate *gate, struct gate_request *request)
{
    for (unsigned i = 0; i < request->n; i++) {
        request->since_ms = uv_now(gate->loop);
        probes_begin(&gate->probes, &request->nodes[i], NULL);
    }
}

bool gate_is_ready(struct gate *gate, const struct gate_request *request)
{
    bool is_ready = true;

    for (unsigned i = 0; i < request->n && is_ready; i++) {
        is_ready = probes_result(&gate->probes, &request->nodes[i], request->since_ms) != NULL;
    }
    return is_ready;
}

/* Returns the first node whose probe has this outcome, or NULL if there is none. */
static const struct config_member *find_outcome(struct gate *gate, const struct gate_request *request,
                                                enum join_probe_outcome outcome)
{
    for (unsigned i = 0; i < request->n; i++) {
        if (probes_result(&gate->probes, &request->nodes[i], request->since_ms)->outcome == outcome) {
            return &request->nodes[i];
        }
    }
    return NULL;
}

/* Checks all nodes, and returns the one to report: the first that is refused, or else one that has answered. */
static struct gate_candidate check_all(struct gate *gate, const struct gate_request *request)
{
    struct gate_candidate shown = {0};

    for (unsigned i = 0; i < request->n && shown.refusal[0] == '\0'; i++) {
        struct gate_candidate c = {.kind = request->kind,
                                   .node = request->nodes[i],
                                   .credential = CREDENTIAL_COMMAND,
                                   .key = "",
                                   .result = probes_result(&gate->probes, &request->nodes[i], request->since_ms)};
        if (!gate_check(gate, &c) || i == 0 || c.result->outcome > shown.result->outcome) {
            shown = c;
        }
    }
    if (request->kind == APPLICANT_SHARD && shown.result->outcome == JOIN_PROBE_ABSENT) {
        (void)snprintf(shown.refusal, sizeof shown.refusal,
                       "no node of the shard answers at its peer port: check bind, the member lines and the firewall");
    }
    return shown;
}

/* True if joining is restricted. Each node of a new shard must then be checked now: later its own shard sends it
 * data. */
static bool is_protected(const struct gate *gate)
{
    char name[RECORD_BYTES], password[RECORD_BYTES];
    const struct join_requirements terms = find_requirements(gate, name, password);

    return terms.needs_credential || (terms.safeguards & ~(uint32_t)SAFEGUARD_LOCAL_ONLY) != 0;
}

bool gate_admit(struct gate *gate, struct call *call, const struct gate_request *request)
{
    if (request->n == 0) {
        return true;
    }
    if (!gate_is_ready(gate, request) || find_outcome(gate, request, JOIN_PROBE_LATE) != NULL) {
        call_error(call, ERROR_CHANGE_LATER, "the new node has not answered at its peer port in time");
        return false;
    }
    const struct gate_candidate c = check_all(gate, request);
    const struct config_member *absent = find_outcome(gate, request, JOIN_PROBE_ABSENT);
    if (request->kind == APPLICANT_SHARD && c.refusal[0] == '\0' && absent != NULL && is_protected(gate)) {
        char why[sizeof absent->host + 80];
        (void)snprintf(why, sizeof why, "%s:%u does not answer: start it, or remove it from the new shard",
                       absent->host, absent->port);
        call_error(call, ERROR_CHANGE_LATER, why);
        return false;
    }
    if (c.refusal[0] != '\0' && protection_is_unpublished(gate)) {
        call_error(call, ERROR_CHANGE_LATER, "the cluster has not logged its password yet");
        return false;
    }
    gate_report(gate, call->session, &c);
    gate_notify(gate, &c);
    if (c.refusal[0] != '\0') {
        call_error(call, PROFILE_NOT_ADMITTED "%s:%u: %s", c.node.host, c.node.port, c.refusal);
    }
    return c.refusal[0] == '\0';
}

/* --- This node as an applicant ------------------------------------------------------------------------------------ */

/* Checks the proofs that this node would give as a spare. They are made with the configured password, whereas
 * `gate->config` has the password that is in force. */
bool gate_refuses_own_credential(const struct gate *gate)
{
    static struct config configured; /* too large for the stack */
    char name[RECORD_BYTES], password[RECORD_BYTES];

    if (gate == NULL || gate->config->spare == NULL || gate->permissions->users_unknown ||
        gate->permissions->uses_file || !group_is_current(gate->first_group)) {
        return false;
    }
    configured = *gate->config;
    memcpy(configured.password, gate->permissions->configured_password, sizeof configured.password);
    const struct join_requirements terms = find_requirements(gate, name, password);
    struct join_probe_result result = {.profile.safeguards = profile_safeguards(&configured)};
    const bool has_certificate = certificates_for_nodes(configured.certificates) != NULL;
    struct applicant self = {.credential = has_certificate ? CREDENTIAL_CERTIFICATE : CREDENTIAL_NONE};

    profile_prove(&result.profile, &configured, result.nonce);
    verify_proofs(gate, &terms, &(struct gate_candidate){.node = configured.spare_address, .result = &result}, &self);
    return (terms.needs_credential && self.credential == CREDENTIAL_NONE) || self.has_other_password;
}

static void apply_decision(struct gate *gate, const struct join_decision *verdict)
{
    char *logged = gate->logged_refusal;

    if (verdict->admitted == profile_process()) {
        joining_node_admit();
    }
    if (verdict->refusal[0] != '\0' && (joining_node_waits(gate->first_group) || gate->sessions->is_outside) &&
        !rules_is_same_reason(verdict->refusal, logged)) {
        node_log(gate->node, LOG_LEVEL_WARNING, "the cluster does not admit this node: %s", verdict->refusal);
        memcpy(logged, verdict->refusal, sizeof verdict->refusal);
    }
}

static size_t answer_challenge(struct gate *gate, const struct challenge *challenge, const struct tls *tls,
                               void *answer)
{
    struct memory_budget budget = *node_budget(gate->node);

    apply_decision(gate, &challenge->verdict);
    budget.n_groups = (unsigned)challenge->n_groups;
    struct profile profile = profile_describe(gate->config, &budget);
    profile.waits = joining_node_waits(gate->first_group);
    profile.safeguards &= ~(gate->permissions->inherits ? SAFEGUARD_PASSWORD : 0u);
    if (profile_may_prove(tls)) {
        profile_prove(&profile, gate->config, challenge->nonce);
    }
    memcpy(answer, &profile, sizeof profile);
    return sizeof profile;
}

size_t gate_query(struct gate *gate, const void *frame, size_t len, const struct tls *tls, void *answer)
{
    struct challenge challenge;

    if (gate == NULL || uv_is_closing((uv_handle_t *)&gate->timer)) {
        return 0;
    }
    return challenge_decode(frame, len, &challenge) ? answer_challenge(gate, &challenge, tls, answer)
                                                    : offers_answer(gate, frame, len, tls, answer);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void tick_cb(uv_timer_t *timer)
{
    struct gate *gate = timer->data;

    probes_tick(&gate->probes);
    learners_tick(gate);
    if (uv_now(timer->loop) >= gate->publish_ms && group_is_current(gate->first_group)) {
        gate->publish_ms = uv_now(timer->loop) + PUBLISH_MS;
        publish_tick(gate);
    }
}

struct gate *gate_open(struct sessions *sessions)
{
    struct gate *gate = calloc(1, sizeof *gate);

    if (gate == NULL) {
        return NULL;
    }
    gate->node = sessions->node;
    gate->first_group = sessions->first_group;
    gate->config = sessions->config;
    gate->loop = sessions->loop;
    gate->permissions = sessions->permissions;
    gate->sessions = sessions;
    probes_init(&gate->probes, gate->loop, gate->config, node_groups(gate->node));
    (void)uv_timer_init(gate->loop, &gate->timer);
    gate->timer.data = gate;
    (void)uv_timer_start(&gate->timer, tick_cb, TICK_MS, TICK_MS);
    return gate;
}

void gate_close(struct gate *gate)
{
    if (gate != NULL) {
        probes_close(&gate->probes);
        uv_close((uv_handle_t *)&gate->timer, NULL);
    }
}
