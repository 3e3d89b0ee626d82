// state_fuzz.c - any text is either refused, or gives a window that delivers and can be stored and read again.
#include "base/assert.h"
#include "base/mem.h"
#include "fuzz.h"
#include "kafka/share/window.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = ox_strndup(size ? (const char *)data : "", size);
    struct ox_share_state state, again;
    bool is_valid = ox_share_state_decode(text, &state);
    ox_free(text);
    if (!is_valid)
        return 0;
    struct share_window w = {.config = OX_SHARE_CONFIG_DEFAULT};
    share_window_load(&w, &state, OX_SHARE_OFFSET_MAX >> size % 64);
    struct ox_share_range got;
    OX_ASSERT(share_window_acquire(&w, &(struct share_claim){.holder = 1, .room = 1}, share_window_next(&w) + 3, &got));
    share_window_merge(&w, &state);
    ox_share_state_fini(&state);
    state = share_window_save(&w);
    text = ox_share_state_encode(&state);
    OX_ASSERT(ox_share_state_decode(text, &again) && again.start == state.start && again.ranges.count == state.ranges.count);
    ox_free(text);
    ox_share_state_fini(&state);
    ox_share_state_fini(&again);
    share_window_fini(&w);
    return 0;
}
