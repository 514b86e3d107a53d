/* What object storage and the sources of its credentials answer, and the files with profiles: any bytes. */
#include <assert.h>
#include <string.h>

#include "cmd/lockstep/s3/credentials/keys.h"
#include "cmd/lockstep/s3/credentials/profile.h"
#include "cmd/lockstep/s3/page.h"
#include "cmd/lockstep/s3/xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void object_cb(void *ctx, const char *name, const char *etag)
{
    (void)ctx;
    assert(name[0] != '\0' && (strchr(name, '/') == NULL || strcmp(name, "/") == 0) && etag != NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct aws_keys keys;
    const char *text = size > 0 ? (const char *)data : "";
    char code[16], *copy = strndup(text, size);
    json_t *profile = json_object();

    (void)s3_page_parse(&(struct s3_page){.prefix = "p/", .each = object_cb}, text, size);
    (void)s3_xml_find(text, size, "/Error/Code", code, sizeof code);
    if (aws_keys_from_sts(&keys, text, size) || aws_keys_from_process(&keys, text, size) ||
        aws_keys_from_container(&keys, text, size)) {
        assert(strpbrk(keys.key, "\r\n") == NULL && strpbrk(keys.token, "\r\n") == NULL); /* they go into headers */
    }
    (void)aws_profile_parse(profile, "default", copy, size % 2 == 0);
    json_decref(profile);
    free(copy);
    return 0;
}
