#include "cmd/topology/domains.h"

const char *domains_name(const struct place *place, enum domain domain)
{
    return domain == DOMAIN_HOST ? place->host : domain == DOMAIN_ZONE ? place->zone : "";
}

unsigned domains_count(const struct place *places, unsigned n, const struct place *place, enum domain domain)
{
    const char *name = domains_name(place, domain);
    unsigned count = 0;

    for (unsigned i = 0; i < n && name[0] != '\0'; i++) {
        count += strcmp(domains_name(&places[i], domain), name) == 0;
    }
    return count;
}

struct domain_loss domains_worst_loss(const struct place *voters, unsigned n, enum domain domain)
{
    struct domain_loss worst = {0};

    for (unsigned i = 0; i < n; i++) {
        const unsigned named = domains_count(voters, n, &voters[i], domain), lost = named > 0 ? named : 1;
        if (lost > worst.voters) {
            worst = (struct domain_loss){.is_survived = n - lost > n / 2, .voters = lost, .place = &voters[i]};
        }
    }
    return worst;
}
