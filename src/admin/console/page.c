// page.c - serves the console's files, which tools/consolegen.py embeds.
#include <string.h>

#include "admin/console/handlers.h"
#include "admin/kafka/handlers.h"
#include "admin/topic/schema_json.h"
#include "gen/console_files.h"
#include "gen/rest_routes.h"
#include "kafka/acl/acl.h"

// Trusted Types make the browser refuse any string that a script assigns as markup.
#define PAGE_POLICY                                                                                 \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

static void page_redirect(struct admin_request *r)
{
    ox_kv_set(&r->headers, "Location", "/console/");
    admin_empty(r, HTTP_TEMPORARY_REDIRECT);
}

static void page_answer(struct admin_request *r, const struct console_file *file)
{
    ox_kv_set(&r->headers, "Content-Security-Policy", PAGE_POLICY);
    ox_kv_set(&r->headers, "X-Content-Type-Options", "nosniff");
    ox_kv_set(&r->headers, "Cache-Control", "no-cache");
    ox_kv_set(&r->headers, "Vary", "Accept-Encoding");
    if (r->head.accepts_gzip) {
        ox_kv_set(&r->headers, "Content-Encoding", "gzip");
        admin_add(r, file->gzip, file->gzip_bytes);
    } else {
        admin_add(r, file->plain, file->plain_bytes);
    }
    admin_added(r, HTTP_OK, file->type);
}

static void page_file(struct admin_request *r)
{
    const char *name = r->count > 1 ? r->segments[1] : "index.html";
    for (const struct console_file *file = console_files; file->name; file++) {
        if (strcmp(file->name, name) == 0) {
            page_answer(r, file);
            return;
        }
    }
    admin_fail(r, HTTP_NOT_FOUND, "the console has no such file");
}

static const struct admin_route routes[] = {ADMIN_ROUTES_CONSOLE};
const struct admin_route_table admin_console = {routes, OX_COUNT(routes)};
