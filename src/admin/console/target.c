// target.c - loads the topic of a request.
#include "admin/console/target.h"

static ox_step target_loaded(struct ox_seq *s)
{
    struct admin_target *t = CONTAINER_OF(s, struct admin_target, seq);
    if (s->err) {
        t->why = t->get.why;
        return OX_FINISH(s, s->err);
    }
    t->topic = t->get.topic;
    return t->first(s);
}

static ox_step target_load(struct ox_seq *s)
{
    struct admin_target *t = CONTAINER_OF(s, struct admin_target, seq);
    struct admin_request *r = t->request;
    if (t->partitions.partitions || r->topic.domain != OX_DOMAIN_PERSISTENT) {
        admin_fail(r, HTTP_METHOD_NOT_ALLOWED, "%s %s", r->topic.full,
                   t->partitions.partitions ? "is partitioned; name one of its partitions" : "stores no messages");
        return OX_FINISH(s, OX_OK);
    }
    ox_seq_bind(s, &t->get.op, "topic.get");
    ox_topic_get(r->admin->shard, &t->get, &r->topic);
    return OX_WAIT(s, target_loaded);
}

static ox_step target_count_partitions(struct ox_seq *s)
{
    struct admin_target *t = CONTAINER_OF(s, struct admin_target, seq);
    ox_seq_bind(s, &t->partitions.op, "partitions.get");
    ox_partitions_get(t->request->admin->shard, &t->partitions, &t->request->topic);
    return OX_THEN(s, target_load);
}

void admin_target_start(struct admin_target *t, struct admin_request *r, ox_step_fn first,
                        void (*done)(struct ox_seq *s, enum ox_err err))
{
    t->request = r;
    t->first = first;
    ox_seq_start(&t->seq, r->admin->shard->loop, "admin.target", target_count_partitions, done);
}

void admin_target_finish(struct admin_target *t, enum ox_err err)
{
    if (err)
        admin_topic_error(t->request, err, t->why);
    if (t->topic)
        ox_topic_put(t->topic);
}
