// frame_limit.c - finds the largest frame that each bookie accepts.
//
// No request returns a bookie's nettyMaxFrameSizeBytes, but the bookie closes a connection as soon as it reads the
// length of a larger frame. A trial therefore sends a small read and, behind it, only the length of a second frame, on
// a connection of its own. The size is accepted if the read is answered and the connection stays open.
#include "ledger/bookkeeper/cluster_int.h"

#define LIMIT_USUAL_BYTES 5242880u // BookKeeper's default
#define LIMIT_LEAST_BYTES (OX_PLACE_ENTRY_BYTES_MIN + BK_ADD_OVERHEAD_BYTES)
#define LIMIT_GRACE_NS (10 * OX_MS) // for a close that follows the reply

static struct bk_bookie *limit_bookie(struct bk_frame_limit *f)
{
    return CONTAINER_OF(f, struct bk_bookie, frame_limit);
}

void bk_frame_limit_publish(struct bk_cluster *c)
{
    uint32_t least = UINT32_MAX;
    OX_MAP_EACH(&c->bookies, node) {
        const struct bk_bookie *b = bk_bookie_of(node);
        if (b->registration == BK_WRITABLE && b->frame_limit.bytes > 0)
            least = OX_MIN(least, b->frame_limit.bytes);
    }
    c->place.entry_bytes_max = least == UINT32_MAX ? 0 : least - BK_ADD_OVERHEAD_BYTES;
}

static void limit_found(struct bk_frame_limit *f, uint32_t bytes)
{
    struct bk_bookie *b = limit_bookie(f);
    struct bk_cluster *c = b->cluster;
    if (bytes > 0 && bytes != f->bytes)
        ox_warn(c->place.loop->log, "bookkeeper.frame.limited", "cluster=%s bookie=%s accepted=%u needed=%u hint=" OX_LOG_Q,
                c->place.name, b->id, bytes, c->config.frame_bytes_max,
                "larger messages are refused; raise nettyMaxFrameSizeBytes on this bookie to the needed value");
    f->bytes = bytes;
    f->trying = 0;
    bk_frame_limit_publish(c);
    ox_op_finish_all(&c->probed, OX_OK);
}

static void limit_try(struct bk_frame_limit *f, uint32_t bytes)
{
    struct bk_bookie *b = limit_bookie(f);
    struct bk_ticket ticket = {.subject = BK_READ_OF_NOTHING, .bookie = b};
    uint8_t *to;
    struct ox_buf frame = bk_frame_new(b->cluster, OX_BK_REQUEST_BYTES_MAX, &to);
    frame.len = ox_bk_put_frame_trial(to, &ticket.subject, bytes);
    f->trying = bytes;
    bk_send(&f->sender, BK_USE_TRIAL, &ticket, &frame, 1);
    ox_buf_unref(&frame);
}

// A size between the bounds: the likely ones first, then by bisection.
static uint32_t limit_guess(const struct bk_frame_limit *f)
{
    static const uint32_t likely[] = {LIMIT_USUAL_BYTES + 1, LIMIT_USUAL_BYTES, LIMIT_LEAST_BYTES};
    for (size_t i = 0; i < OX_COUNT(likely); i++)
        if (f->accepted < likely[i] && likely[i] < f->refused)
            return likely[i];
    return f->accepted + (f->refused - f->accepted) / 2;
}

// The search starts again after the next answered probe.
static void limit_give_up(struct bk_frame_limit *f)
{
    f->trying = 0;
    f->known = false;
    ox_op_finish_all(&limit_bookie(f)->cluster->probed, OX_OK);
}

// A connection can break for other reasons, so both bounds are tried once more after they have met.
static void limit_confirm(struct bk_frame_limit *f, bool accepted)
{
    if (accepted != (f->trying == f->accepted))
        limit_give_up(f);
    else if (accepted)
        limit_found(f, f->accepted);
    else
        limit_try(f, f->accepted);
}

static void limit_tried(struct bk_frame_limit *f, bool accepted)
{
    bk_channel_close(limit_bookie(f)->channels[BK_USE_TRIAL]);
    if (f->accepted + 1 == f->refused) {
        limit_confirm(f, accepted);
        return;
    }
    *(accepted ? &f->accepted : &f->refused) = f->trying;
    if (f->refused == 0)
        limit_found(f, 0);
    else if (f->refused <= LIMIT_LEAST_BYTES)
        limit_give_up(f);
    else
        limit_try(f, f->accepted + 1 == f->refused ? f->refused : limit_guess(f));
}

static void limit_grace_over(struct ox_timer *t)
{
    struct bk_frame_limit *f = CONTAINER_OF(t, struct bk_frame_limit, grace);
    limit_tried(f, limit_bookie(f)->channels[BK_USE_TRIAL] != NULL);
}

static void limit_replied(struct bk_sender *sender, const struct bk_ticket *ticket, struct ox_bk_reply *reply)
{
    struct bk_frame_limit *f = CONTAINER_OF(sender, struct bk_frame_limit, sender);
    if (reply->err == OX_E_TIMEOUT || bk_stopping(ticket->bookie->cluster))
        limit_give_up(f);
    else if (reply->err == OX_E_DISCONNECTED)
        limit_tried(f, false);
    else
        ox_timer_start(&f->grace, LIMIT_GRACE_NS);
}

void bk_frame_limit_init(struct bk_bookie *b)
{
    bk_sender_init(&b->frame_limit.sender, limit_replied);
    ox_timer_init(&b->frame_limit.grace, b->cluster->place.loop, limit_grace_over);
}

void bk_frame_limit_search(struct bk_bookie *b)
{
    struct bk_frame_limit *f = &b->frame_limit;
    if (f->known || f->trying || bk_stopping(b->cluster))
        return;
    f->known = true;
    f->accepted = f->refused = 0;
    limit_try(f, b->cluster->config.frame_bytes_max);
}

void bk_frame_limit_stop(struct bk_bookie *b)
{
    bk_sender_abandon(&b->frame_limit.sender);
    ox_timer_stop(&b->frame_limit.grace);
    limit_give_up(&b->frame_limit);
}
