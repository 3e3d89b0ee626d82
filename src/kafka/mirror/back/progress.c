// progress.c - reads the members of a row that the writer keeps up to date.
#include "kafka/mirror/back/progress.h"

#include "kafka/mirror/back/back_int.h"

#define LAGGING_MS 10000 // as in the alert OxbowWriteBackLagging

int64_t back_lag(const struct oxk_mirror_record_row *row)
{
    return row->write_back == BACK_NONE ? -1 : OX_MAX(row->local_end - row->last_mirrored_offset, 0);
}

int64_t back_lag_ms(const struct oxk_mirror_record_row *row, int64_t now_ms)
{
    return back_lag(row) <= 0 ? back_lag(row) : OX_MAX(now_ms - row->current_ms, 0);
}

bool back_is_lagging(const struct oxk_mirror_record_row *row, int64_t lag_ms)
{
    return row->write_back == BACK_RUNNING && lag_ms > LAGGING_MS;
}

bool back_has_stopped(const struct oxk_mirror_record_row *row)
{
    return row->write_back == BACK_STOPPED;
}

bool back_is_level(const struct oxk_mirror_record_row *row)
{
    return row->write_back == BACK_RUNNING && back_lag(row) == 0;
}

bool back_may_be_ahead(const struct planned_topic *t, const struct oxk_mirror_record_row *row)
{
    return row->write_back == BACK_RUNNING || (row->write_back == BACK_NONE && plan_writes_back(t));
}

bool back_is_committing(const struct mirror *mirror)
{
    return mirror->worker && mirror->worker->back && mirror->worker->back->commits > 0;
}
