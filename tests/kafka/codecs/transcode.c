// transcode.c - decodes messages and encodes them again, like Transcode.java.
//
// Each input line is "MESSAGE FROM-VERSION TO-VERSION BASE64"; each output line is base64, "invalid" or "lost field".
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/encoding/base64.h"
#include "base/mem.h"
#include "wire/kafka/codec.h"

static const struct ox_kafka_type *type_get(const char *name)
{
    for (size_t i = 0; i < OX_KAFKA_MESSAGES; i++)
        if (strcmp(ox_kafka_messages[i]->name, name) == 0)
            return ox_kafka_messages[i];
    OX_UNREACHABLE("unknown message");
}

static void transcode(char *line, struct ox_str *out)
{
    const struct ox_kafka_type *type = type_get(strsep(&line, " "));
    int from = (int)strtol(line, &line, 10), to = (int)strtol(line, &line, 10);
    OX_CLEANUP(ox_str_fini)
    struct ox_str bytes = {0};
    OX_ASSERT(ox_base64_decode(&bytes, line + 1, strcspn(line + 1, "\n")));
    OX_CLEANUP(ox_arena_fini)
    struct ox_arena arena;
    ox_arena_init(&arena, SIZE_MAX);
    struct ox_buf input = ox_buf_static(bytes.data, bytes.len), output = {0};
    const void *message;
    if (ox_kafka_decode(type, from, &arena, &input, &message) || input.len || ox_kafka_encode(type, to, message, &output))
        ox_str_adds(out, "invalid");
    else if (ox_kafka_lost_field(type, to, message))
        ox_str_adds(out, "lost field");
    else
        ox_base64_encode(out, output.data, output.len);
    ox_buf_unref(&output);
}

int main(void)
{
    char *line = NULL;
    for (size_t capacity = 0; getline(&line, &capacity, stdin) > 0;) {
        OX_CLEANUP(ox_str_fini)
        struct ox_str out = {0};
        transcode(line, &out);
        puts(ox_str_get(&out));
    }
    free(line);
    return 0;
}
