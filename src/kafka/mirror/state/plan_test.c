// plan_test.c - plans of every format open, and are stored again with the same members.
#include "kafka/mirror/state/plan.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "kafka/mirror/state/plan_cache.h"

// The JSON is written with single quotes.
#define FORWARDING(forwarding, promoting, promoted, fence)                                              \
    ",'forwarding':" #forwarding ",'promoting':" #promoting ",'promoted':" #promoted ",'fence':" #fence \
    ",'unfencedMs':0"
#define FORWARDED FORWARDING(true, false, false, 0)
#define PROMOTING FORWARDING(true, true, false, 0)
#define PROMOTED FORWARDING(true, false, true, 0)
#define BACK(writes, written, demoting, demoted) \
    ",'writesBack':" #writes ",'writtenBack':" #written ",'demoting':" #demoting ",'demoted':" #demoted
#define JOINS(aliased) ",'joinsProducers':true,'aliased':" #aliased
#define HOMES(more)                                                                                    \
    ",'homes':{'fromOxbow':false,'groups':{},'patterns':{},'transactionVersion':0,'oldProducerIds':0," \
    "'promotion':{'id':1,'step':1,'timeoutMs':5000" more "}}"

// Stored by releases 0.1.0 to 0.6.0, which chose the lowest format that could hold the plan.
static const struct row {
    enum topic_state state;
    int format;
    enum topic_phase phase;
    const char *members, *homes;
} rows[] = {
    {TOPIC_MIRRORED, 1, PHASE_COPYING, "", ""},
    {TOPIC_MIRRORED, 1, PHASE_COPYING, FORWARDING(false, false, false, 1), ""},
    {TOPIC_MIRRORED, 4, PHASE_COPYING, "", ""},
    {TOPIC_MIRRORED, 5, PHASE_COPYING, BACK(false, true, false, true), ""},
    {TOPIC_FORWARDED, 2, PHASE_ADDING, FORWARDED, ""},
    {TOPIC_FORWARDED, 2, PHASE_COPYING, FORWARDED, ""},
    {TOPIC_FORWARDED, 2, PHASE_COPYING, FORWARDED, HOMES(",'writesBack':true")},
    {TOPIC_FORWARDED, 5, PHASE_COPYING, FORWARDED BACK(false, true, false, true), ""},
    {TOPIC_PROMOTING, 2, PHASE_COPYING, PROMOTING, HOMES("")},
    {TOPIC_PROMOTING, 5, PHASE_COPYING, PROMOTING BACK(true, false, false, false), HOMES(",'writesBack':true")},
    {TOPIC_PROMOTED, 2, PHASE_RELEASED, PROMOTED, ""},
    {TOPIC_PROMOTED, 1, PHASE_STOPPED, PROMOTED, ""},
    {TOPIC_PROMOTED, 5, PHASE_STOPPED, PROMOTED BACK(false, true, false, false), ""},
    {TOPIC_WRITTEN_BACK, 5, PHASE_STOPPED, PROMOTED BACK(true, true, false, false), ""},
    {TOPIC_WRITTEN_BACK, 5, PHASE_RELEASED, PROMOTED BACK(true, true, false, true), ""},
    {TOPIC_DEMOTING, 5, PHASE_STOPPED, PROMOTED BACK(true, true, true, false), ""},
    {TOPIC_PROMOTING, 6, PHASE_COPYING, PROMOTING BACK(true, false, false, false),
     HOMES(",'writesBack':true,'joinsProducers':true")},
    {TOPIC_WRITTEN_BACK, 6, PHASE_STOPPED, PROMOTED BACK(true, true, false, false) JOINS(false), ""},
    {TOPIC_WRITTEN_BACK, 6, PHASE_STOPPED, PROMOTED BACK(true, true, false, false) ",'lacksFillers':true", ""},
    {TOPIC_FORWARDED, 6, PHASE_COPYING, FORWARDED BACK(false, true, false, true) JOINS(true), ""},
    {TOPIC_FAILED_OVER, 1, PHASE_STOPPING, "", ""},
    {TOPIC_FAILED_OVER, 2, PHASE_STOPPING, FORWARDED, ""},
    {TOPIC_FAILED_OVER, 1, PHASE_STOPPED, FORWARDED, ""},
    {TOPIC_FAILED_OVER, 3, PHASE_STOPPED, ",'rescued':[{'partition':0,'next':5}]", ""},
    {TOPIC_FAILED_OVER, 3, PHASE_STOPPED, ",'rescued':[{'partition':0,'next':5},{'partition':2,'next':7}]", ""},
};

static char *text_requote(char *text)
{
    for (char *quote = text; (quote = strchr(quote, '\''));)
        *quote = '"';
    return text;
}

static char *row_dup_node(const struct row *row, int format)
{
    char *node = ox_asprintf("{'format':%d,'clusterId':'c','config':{%s},'topics':{'t':{'id':'AQEBAQEBAQEBAQEBAQEBAQ',"
                             "'sharesId':true,'partitions':1,'run':17,'phase':%d,'paused':false,'truncates':false,"
                             "'attempt':0,'failedOverMs':0%s}}%s}",
                             format, row->format == 4 ? "'mirror.acl.exclude':'*'" : "", (int)row->phase, row->members,
                             row->homes);
    return text_requote(node);
}

static void test_each_stored_form_has_its_state_and_keeps_its_members(void **state)
{
    (void)state;
    for (const struct row *row = rows; row < rows + OX_COUNT(rows); row++) {
        OX_CLEANUP(ox_free_ptr)
        char *node = row_dup_node(row, row->format);
        OX_CLEANUP(ox_free_ptr)
        char *wanted = row_dup_node(row, 6); // the highest format that release 0.6.0 reads
        OX_CLEANUP(plan_fini)
        struct plan plan = {0};
        assert_int_equal(plan_decode(&plan, ox_buf_static(node, strlen(node))), OX_OK);
        assert_int_equal(plan_find(&plan, "t")->state, row->state);
        plan_tidy(&plan, false);
        homes_tidy(&plan);
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf again = plan_encode(&plan);
        if (!ox_buf_equal(again, ox_buf_static(wanted, strlen(wanted))))
            fail_msg("%s became %.*s", node, (int)again.len, (const char *)again.data);
    }
}

#define FULL_TOPIC                                                                                                     \
    "{'id':'AQEBAQEBAQEBAQEBAQEBAQ','sharesId':true,'partitions':2,'run':17,'phase':4,'paused':true,'truncates':true," \
    "'attempt':3,'keep':[5,9223372036854775807],'failedOverMs':8,'recopies':true,'alignsCommits':true,'deletion':1,"   \
    "'added':6,'recreated':true,'forwarding':true,'promoting':false,'promoted':true,'fence':3,'unfencedMs':9,"         \
    "'fenceAcls':['2 4 User:\\'a'],'hasStaleGroups':true,'rescued':[{'partition':0,'next':5},{'partition':1,'next':0," \
    "'pending':{'producerId':7,'next':2,'topic':'t','topicId':'AQEBAQEBAQEBAQEBAQEBAQ','partition':1,'leaderEpoch':4," \
    "'offset':3}}]" BACK(true, true, false, true) JOINS(true) ",'awaitsUndo':true,'lacksFillers':true}"
#define NODE(topics, more) "{'format':7,'clusterId':'c','config':{},'topics':{" topics "}" more "}"

static void test_a_cache_gives_each_node_its_own_result(void **)
{
    static const struct {
        const char *node;
        enum ox_err err;
    } nodes[] = {
        {NODE("'a':" FULL_TOPIC ",'b\\'':" FULL_TOPIC,
              HOMES("") ",'deleted':['d'],'commitIntervalMs':5,'deletedEpoch':2"),
         OX_OK},
        {NODE("'b':" FULL_TOPIC, ""), OX_OK},
        {NODE("'b':" FULL_TOPIC ",", ""), OX_E_CORRUPT},
        {NODE("'b':" FULL_TOPIC "'c':" FULL_TOPIC, ""), OX_E_CORRUPT},
        {NODE("'b':" FULL_TOPIC ",'b':" FULL_TOPIC, ""), OX_E_CORRUPT},
        {NODE("'b':" FULL_TOPIC, "") "x", OX_E_CORRUPT},
        {NODE("'b':{}", ""), OX_E_CORRUPT},
        {"{'topics':{'b':1},'format':8}", OX_E_UNSUPPORTED},
        {" { 'topics' : [ ] , 'format' : 8 }\n", OX_E_UNSUPPORTED},
        {NODE("'b':" FULL_TOPIC, ""), OX_OK},
    };
    OX_CLEANUP(plan_cache_fini)
    struct plan_cache cache = {};
    for (size_t i = 0; i < OX_COUNT(nodes); i++) {
        OX_CLEANUP(ox_free_ptr)
        char *node = text_requote(ox_strdup(nodes[i].node));
        size_t whole = strlen(node);
        for (size_t len = nodes[i].err ? whole : 0; len <= whole; len++) {
            OX_CLEANUP(plan_fini)
            struct plan plan = {};
            enum ox_err err = plan_cache_decode(&cache, &plan, ox_buf_static(node, len));
            assert_int_equal(err, len < whole ? OX_E_CORRUPT : nodes[i].err);
            OX_CLEANUP(ox_buf_unref)
            struct ox_buf again = err ? ox_buf_empty() : plan_encode(&plan);
            assert_true(err || ox_buf_equal(again, ox_buf_static(node, len)));
        }
    }
}

static size_t json_allocations;

static void *json_allocate(size_t size)
{
    json_allocations++;
    return ox_malloc_raw(size);
}

// For storing and reading a plan in which one topic has changed.
static size_t count_json_allocations(int topics)
{
    OX_CLEANUP(plan_cache_fini)
    struct plan_cache cache = {};
    OX_CLEANUP(plan_fini)
    struct plan plan = {.cluster_id = ox_strdup("c")};
    for (int i = 0; i < topics; i++) {
        OX_CLEANUP(ox_free_ptr)
        char *name = ox_asprintf("t%d", i);
        struct planned_topic *t = plan_add(&plan, name);
        t->partitions = 1;
        rescued_set(&t->rescued, &(struct rescued){.next = 5});
    }
    for (int run = 1; run <= 2; run++) {
        json_allocations = 0;
        plan_find(&plan, "t3")->run = run;
        OX_CLEANUP(ox_buf_unref)
        struct ox_buf node = plan_encode(&plan);
        OX_CLEANUP(plan_fini)
        struct plan read = {};
        assert_int_equal(plan_cache_decode(&cache, &read, node), OX_OK);
        assert_int_equal(plan_find(&read, "t3")->run, run);
        assert_int_equal(ox_map_count(&read.topics), topics);
    }
    return json_allocations;
}

static void test_a_change_makes_no_json_values_for_the_other_topics(void **)
{
    json_set_alloc_funcs(json_allocate, ox_free);
    assert_int_equal(count_json_allocations(10), count_json_allocations(100));
}

static void test_a_name_at_which_an_exclusion_gives_up_is_not_selected(void **)
{
    static const char costly[] = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx", exclusion[] = "(x+x+)+\\1[yz]";
    OX_CLEANUP(plan_fini)
    struct plan plan = {0};
    struct plan_filters *f = &plan.filters;
    assert_true(ox_patterns_init(&f->topics_include, ".*") && ox_patterns_init(&f->topics_exclude, exclusion));
    assert_true(ox_patterns_init(&f->groups_include, ".*") && ox_patterns_init(&f->groups_exclude, exclusion));
    assert_false(plan_selects(&plan, costly) || plan_filters_group(f, costly));
    assert_true(plan_selects(&plan, "orders") && plan_filters_group(f, "orders"));
    assert_non_null(plan_find_undecided(&plan));
    assert_false(ox_patterns_test(&f->topics_exclude, costly).is_no);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_stored_form_has_its_state_and_keeps_its_members),
        cmocka_unit_test(test_a_cache_gives_each_node_its_own_result),
        cmocka_unit_test(test_a_change_makes_no_json_values_for_the_other_topics),
        cmocka_unit_test(test_a_name_at_which_an_exclusion_gives_up_is_not_selected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
