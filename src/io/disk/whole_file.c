// whole_file.c - reads until the end of the file, so that pipes work too.
#include "io/disk/whole_file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

int ox_whole_file_read(const char *path, size_t bytes_max, struct ox_str *out)
{
    FILE *file = fopen(path, "re");
    if (!file)
        return errno;
    while (!feof(file) && !ferror(file) && out->len <= bytes_max)
        ox_str_grew(out, fread(ox_str_reserve(out, BUFSIZ), 1, BUFSIZ, file));
    int error = ferror(file) ? errno : out->len > bytes_max ? EFBIG : 0;
    (void)fclose(file);
    return error;
}

bool ox_text_file_read(const char *path, size_t bytes_max, enum ox_encoding encoding, struct ox_str *text, struct ox_str *why)
{
    int error = ox_whole_file_read(path, bytes_max, text);
    if (error)
        ox_str_adds(why, strerror(error));
    return !error && ox_text_decode(text, encoding, why);
}
