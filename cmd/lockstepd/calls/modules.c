#include "cmd/lockstepd/calls/modules.h"

#include "cmd/lockstepd/calls/command.h"
#include "store/arg.h"
#include "store/command.h"

static const struct module {
    const char *name;
    int version; /* the module's version in Redis 7.4 */
    uint32_t category;
} modules[] = {{"ReJSON", 20803, CATEGORY_JSON}, {"bf", 20802, CATEGORY_BLOOM}, {"search", 21005, CATEGORY_SEARCH}};
#define MODULES (sizeof modules / sizeof modules[0])

void modules_write_list(struct resp_buffer *out, int proto)
{
    resp_write_array(out, MODULES);
    for (const struct module *m = modules; m < modules + MODULES; m++) {
        resp_write_map(out, proto, 4);
        resp_write_text(out, "name");
        resp_write_text(out, m->name);
        resp_write_text(out, "ver");
        resp_write_integer(out, m->version);
        resp_write_text(out, "path");
        resp_write_text(out, "");
        resp_write_text(out, "args");
        resp_write_array(out, 0);
    }
}

void modules_write_info(struct resp_buffer *out)
{
    for (const struct module *m = modules; m < modules + MODULES; m++) {
        buffer_printf(out, "module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n", m->name,
                      m->version);
    }
}

uint32_t modules_category(struct iovec name)
{
    for (const struct module *m = modules; m < modules + MODULES; m++) {
        if (arg_is(name, m->name)) {
            return m->category;
        }
    }
    return 0;
}
