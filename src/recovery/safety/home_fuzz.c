// home_fuzz.c - any text as the file that names a data directory's cluster, and as records of changes.
#include "base/assert.h"
#include "base/mem.h"
#include "fuzz.h"
#include "recovery/changes/record.h"
#include "recovery/safety/home.h"

static void fuzz_changes(const char *text, struct ox_buf bytes)
{
    char series[SERIES_BYTES];
    OX_ASSERT(record_parse_name(text, series) >= 0);
    json_auto_t *records = ox_json_parse(bytes);
    OX_CLEANUP(lost_changes_fini)
    struct lost_changes lost = {0};
    struct ox_str lines = {0};
    records_list_lost(records, 0, 1, &lost);
    OX_ASSERT(lost.count > 0); // damage never hides a loss
    lost_changes_describe(&lost, &lines);
    ox_str_fini(&lines);
    LOST_CHANGES_EACH(&lost, change) {
        struct ox_buf present = ox_buf_static("{}", 2), value;
        if (lost_change_repeat(change, &present, &value))
            ox_buf_unref(&value);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = ox_strndup((const char *)data, size);
    struct home_record record = {0};
    enum ox_err err = home_record_parse(&record, text);
    OX_ASSERT(err == OX_OK ? !record.instance || record.url : !record.instance && !record.url);
    home_record_fini(&record);
    fuzz_changes(text, ox_buf_static(data, size));
    ox_free(text);
    return 0;
}
