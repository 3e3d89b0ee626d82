// entry.c - parses entries.
#include "broker/format/entry.h"

bool ox_entry_parse(struct ox_buf data, struct ox_entry_view *view)
{
    if (ox_message_parse(data, false, &view->parts) != OX_OK)
        view->parts = (struct ox_message_view){.entry = data};
    else if (ox_message_meta_scan(view->parts.metadata.data, view->parts.metadata.len, &view->meta) == OX_OK)
        return true;
    view->meta = (struct ox_message_meta){.num_messages = 1};
    return false;
}

uint32_t ox_entry_messages(struct ox_buf data)
{
    struct ox_entry_view view;
    return ox_entry_parse(data, &view) ? (uint32_t)view.meta.num_messages : 1;
}

int32_t ox_entry_last_index(struct ox_buf data)
{
    struct ox_entry_view view;
    return ox_entry_parse(data, &view) && view.meta.has_num_messages ? view.meta.num_messages - 1 : -1;
}

uint64_t ox_entry_publish_ms(struct ox_buf data)
{
    struct ox_entry_view view;
    return ox_entry_parse(data, &view) ? view.meta.publish_time_ms : 0;
}

bool ox_entry_time_ms(struct ox_buf data, uint64_t *ret_ms)
{
    struct ox_entry_view view;
    bool parsed = ox_entry_parse(data, &view);
    bool stamped = view.parts.has_broker_entry && view.parts.broker_entry.has_timestamp;
    if (parsed || stamped)
        *ret_ms = stamped ? view.parts.broker_entry.timestamp_ms : view.meta.publish_time_ms;
    return parsed || stamped;
}
