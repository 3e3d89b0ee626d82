// fetch.c - a download as one exchange of io/net/http.h. Each has a pool of its own, so a slow server delays nothing else.
#include <stdio.h>
#include <string.h>

#include "io/posix/posix_int.h"

struct download {
    struct ox_fetch *fetch;
    struct ox_http *http;
    struct ox_http_exchange exchange;
    struct ox_str headers;
    struct ox_buf form;
};

static void download_ended(struct ox_op *op)
{
    struct download *d = CONTAINER_OF(op, struct download, exchange.op);
    struct ox_http_exchange *x = &d->exchange;
    struct ox_fetch *f = d->fetch;
    snprintf(f->why, sizeof f->why, "%s", x->why);
    if (!op->err && x->status != 200)
        snprintf(f->why, sizeof f->why, "the answer has the HTTP status %d%s", x->status,
                 x->status / 100 == 3 ? ", and redirects are not followed" : "");
    else if (!op->err)
        ox_str_add(&f->body, x->body.data, x->body.len);
    ox_op_finish(&f->op, *f->why && op->err != OX_E_CANCELED ? OX_E_IO : op->err);
    d->http->free(d->http);
    ox_buf_unref(&x->body);
    ox_str_fini(&x->answer_headers);
    ox_str_fini(&d->headers);
    ox_free(d);
}

static void download_cancel(struct ox_op *op)
{
    struct download *d = CONTAINER_OF(op, struct ox_fetch, op)->body_state;
    ox_op_cancel(&d->exchange.op);
}

void ox_posix_fetch(struct ox_fetch *fetch)
{
    struct download *d = fetch->body_state = ox_malloc(sizeof *d);
    d->fetch = fetch;
    d->http = posix_http_new_single(fetch->op.loop, fetch->connect_ns, fetch->answer_ns);
    if (fetch->authorization)
        ox_str_addf(&d->headers, "Authorization: %s\n", fetch->authorization);
    if (fetch->form) {
        ox_str_adds(&d->headers, "Content-Type: application/x-www-form-urlencoded\n");
        d->form = ox_buf_static(fetch->form, strlen(fetch->form));
    }
    d->exchange = (struct ox_http_exchange){.method = fetch->form ? "POST" : "GET",
                                            .url = fetch->url,
                                            .headers = d->headers.data,
                                            .parts = &d->form,
                                            .part_count = 1,
                                            .trust = fetch->trust,
                                            .bytes_max = fetch->bytes_max};
    ox_op_begin(&fetch->op);
    fetch->op.cancel = download_cancel;
    ox_op_init(&d->exchange.op, fetch->op.loop, download_ended, "fetch");
    d->http->send(d->http, &d->exchange);
}
