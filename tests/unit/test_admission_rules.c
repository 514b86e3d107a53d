/* Which nodes a cluster admits, and the proofs of a spare. */
#include "cmd/lockstepd/join/rules.h"

#include <check.h>
#include <string.h>

#include "tests/unit/suite.h"

#define MB (UINT64_C(1) << 20)

static struct join_requirements terms;
static struct profile profile;
static struct applicant applicant;

static void setup(void)
{
    terms = (struct join_requirements){.name = "production",
                                       .feature_level = 10,
                                       .data_bytes = 100 * MB,
                                       .limit_bytes = 640 * MB,
                                       .disk_bytes = 50 * MB};
    profile = (struct profile){.feature_level = 10, .data_bytes = 640 * MB, .disk_bytes = 51 * MB};
    applicant = (struct applicant){.kind = APPLICANT_SPARE, .profile = &profile};
}

static void name_it(void)
{
    applicant.credential = CREDENTIAL_COMMAND;
    applicant.is_expected = true;
}

/* `reason` NULL: it is admitted. */
static void expect(const char *reason)
{
    char why[PROFILE_REFUSAL_BYTES];

    ck_assert_msg(rules_admit(&terms, &applicant, why) == (reason == NULL), "%s", why);
    ck_assert_msg(strstr(why, reason != NULL ? reason : "") != NULL, "%s", why);
    ck_assert_uint_lt(strlen(why), sizeof why - 1); /* the remedy is not cut off */
}

START_TEST(a_name_must_fit_if_the_node_has_one)
{
    expect(NULL);
    strcpy(profile.cluster_name, "production");
    expect(NULL);
    memset(profile.cluster_name, 'x', 64);
    name_it();
    expect("check cluster-name");
}
END_TEST

START_TEST(any_credential_will_do)
{
    terms.needs_credential = true;
    expect("it has no credential");
    profile.safeguards = SAFEGUARD_PASSWORD;
    expect("its password is not accepted");
    profile.token_key[31] = 1;
    expect("lockstep member token");
    for (enum credential c = CREDENTIAL_COMMAND; c <= CREDENTIAL_TOKEN; c++) {
        applicant.credential = c;
        expect(NULL);
    }
}
END_TEST

START_TEST(only_a_command_outweighs_a_removal)
{
    applicant.removed_node = "4.blue";
    for (enum credential c = CREDENTIAL_CERTIFICATE; c <= CREDENTIAL_TOKEN; c++) {
        applicant.credential = c;
        expect("member allow 4.blue");
    }
    name_it();
    expect(NULL);
}
END_TEST

START_TEST(no_command_outweighs_a_missing_safeguard)
{
    name_it();
    for (uint32_t bit = 1; bit <= SAFEGUARD_PASSWORD; bit *= 2) {
        terms.safeguards = bit;
        profile.safeguards = ~bit;
        expect("less protection");
        profile.safeguards = bit;
        expect(NULL);
    }
    profile.safeguards = 0;
    terms.passes_password = true;
    expect(NULL);
}
END_TEST

START_TEST(only_an_operator_may_lower_the_limit)
{
    profile.data_bytes = 631 * MB;
    expect(NULL);
    profile.data_bytes = 630 * MB;
    expect("maxmemory is 640 MB");
    name_it();
    expect(NULL);
    profile.data_bytes = 90 * MB;
    expect("the data has 100 MB");
    applicant.kind = APPLICANT_SHARD;
    expect(NULL);
    profile.data_bytes = 0;
    expect("no room for data");
}
END_TEST

START_TEST(a_node_as_large_as_the_voters_fits_a_cluster_above_its_limit)
{
    terms.data_bytes = 700 * MB;
    expect(NULL);
}
END_TEST

START_TEST(disk_and_version_must_suffice)
{
    profile.disk_bytes = 49 * MB;
    expect("its disk has 49 MB");
    profile.feature_level = 9;
    expect("upgrade it");
}
END_TEST

START_TEST(a_spare_without_a_profile_joins_only_an_open_cluster_that_is_not_upgraded)
{
    applicant.profile = NULL;
    expect("does not answer");
    terms.feature_level = 9;
    expect("does not answer");
    applicant.is_old = true;
    expect(NULL);
    terms.safeguards = SAFEGUARD_PEER_TLS;
    applicant.credential = CREDENTIAL_CERTIFICATE;
    expect("upgrade it");
    name_it();
    expect(NULL);
    applicant.failure = "no certificate";
    expect("TLS options");
}
END_TEST

START_TEST(an_upgraded_cluster_takes_no_member_of_an_old_version)
{
    applicant = (struct applicant){.kind = APPLICANT_MEMBER};
    name_it();
    expect(NULL);
    applicant.is_old = true;
    expect("upgrade it");
    terms.feature_level = 9;
    expect(NULL);
}
END_TEST

static bool proves(const struct config *config, const uint8_t *nonce, const struct config_member *address)
{
    struct profile_claim claim = profile_claim(&profile, nonce, address);
    const struct iovec message = {&claim, sizeof claim};
    const bool by_password = proof_mac_fits(config->password + 1, message, profile.password_proof);

    ck_assert(proof_signature_fits(profile.token_key, message, profile.token_proof) == by_password);
    return by_password;
}

START_TEST(proofs_hold_for_one_challenge_address_and_profile)
{
    static struct config config = {.spare_address = {.host = "host-4", .port = 7379, .peer_port = 17379}};
    const struct config_member other = {.host = "host-5", .port = 7379, .peer_port = 17379};
    const uint8_t nonce[PROOF_BYTES] = {1}, next[PROOF_BYTES] = {2};

    password_hash("password", config.password);
    password_hash("token", config.join_token);
    profile_prove(&profile, &config, nonce);
    ck_assert(proves(&config, nonce, &config.spare_address));
    ck_assert(!proves(&config, next, &config.spare_address));
    ck_assert(!proves(&config, nonce, &other));
    profile.safeguards ^= SAFEGUARD_PEER_TLS;
    ck_assert(!proves(&config, nonce, &config.spare_address));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("admission rules");
    TCase *cases = tcase_create("admission rules");

    suite_add_tcase(suite, cases);
    tcase_add_checked_fixture(cases, setup, NULL);
    tcase_add_test(cases, a_name_must_fit_if_the_node_has_one);
    tcase_add_test(cases, any_credential_will_do);
    tcase_add_test(cases, only_a_command_outweighs_a_removal);
    tcase_add_test(cases, no_command_outweighs_a_missing_safeguard);
    tcase_add_test(cases, only_an_operator_may_lower_the_limit);
    tcase_add_test(cases, a_node_as_large_as_the_voters_fits_a_cluster_above_its_limit);
    tcase_add_test(cases, disk_and_version_must_suffice);
    tcase_add_test(cases, a_spare_without_a_profile_joins_only_an_open_cluster_that_is_not_upgraded);
    tcase_add_test(cases, an_upgraded_cluster_takes_no_member_of_an_old_version);
    tcase_add_test(cases, proofs_hold_for_one_challenge_address_and_profile);
    return suite_run(suite);
}
