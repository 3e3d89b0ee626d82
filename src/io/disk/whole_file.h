// whole_file.h - reads a small file that a user wrote, such as a configuration or a key.
#ifndef IO_DISK_WHOLE_FILE_H
#define IO_DISK_WHOLE_FILE_H

#include "base/text.h"

// Appends a file's bytes to `out`. It blocks and bypasses the file port, so only the programs and the readers of keys
// call it. Returns 0 or an errno value, which is EFBIG if `out` would exceed bytes_max.
int ox_whole_file_read(const char *path, size_t bytes_max, struct ox_str *out) OX_CHECKED;
// The same for a text file, which it passes to ox_text_decode. `text` must be empty. False: the cause was appended to
// `why`, without the path, which the caller adds unless it may be a misplaced secret.
bool ox_text_file_read(const char *path, size_t bytes_max, enum ox_encoding encoding, struct ox_str *text,
                       struct ox_str *why) OX_CHECKED;

#endif
