// metadata_file.h - notices that the file of the embedded metadata store is missing, or is a copy.
#ifndef OXBOWD_STORAGE_METADATA_FILE_H
#define OXBOWD_STORAGE_METADATA_FILE_H

#include <stdint.h>

#include "base/str.h"

// True if data_dir once held the embedded metadata store and no longer does; `why` then gets a sentence. It blocks.
bool metadata_file_missing(const char *data_dir, struct ox_str *why);
// Records, for metadata_file_missing, that data_dir holds the embedded metadata store. It blocks.
void metadata_file_opened(const char *data_dir);
// A number that differs in each copy of the embedded metadata store at `url`, or 0 for another kind of store.
// *ret_born_ms is when its file was created, or 0. It blocks.
uint32_t metadata_file_id(const char *url, uint64_t *ret_born_ms);
// When that file was last written, and when its inode last changed. Without such a file, it sets neither. It blocks.
void metadata_file_times(const char *url, uint64_t *ret_written_ms, uint64_t *ret_changed_ms);

#endif
