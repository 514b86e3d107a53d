/* Reads the XML answers of S3 and STS, with expat. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_S3_XML_H
#define LOCKSTEP_LOCKSTEP_S3_XML_H

#include <stdbool.h>
#include <stddef.h>

/* Called at the end of an element. `path` is like "/Error/Code", without namespaces. False rejects the document. */
typedef bool s3_xml_each(void *ctx, const char *path, const char *text);

/* Calls `each` for all elements, or only checks the document if `each` is NULL. Fails if the document is malformed,
 * incomplete or rejected, has a DTD, or exceeds a limit on nesting or text. `each` may have been called by then. */
bool s3_xml_walk(const char *xml, size_t len, s3_xml_each *each, void *ctx);
/* Copies the text of the first element that has one, and whose path ends in `suffix`. Returns false, with an empty
 * `text`, if there is none, the text does not fit, or any part of the document is bad. */
bool s3_xml_find(const char *xml, size_t len, const char *suffix, char *text, size_t size);

#endif
