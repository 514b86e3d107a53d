#include "cmd/lockstepd/session/sample.h"

#include "cmd/lockstepd/executor/is_write.h"

void session_sample_now(struct session *s, const struct store_request *in)
{
    sampler_begin(&s->owner->observer.sampler, in, exec_is_write(in->command),
                  s->remote == NULL ? conn_peer_name(s->conn) : NULL);
}
