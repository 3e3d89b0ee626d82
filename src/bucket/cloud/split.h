// split.h - runs a call for which the server has no single request as several calls on the same bucket.
#ifndef BUCKET_CLOUD_SPLIT_H
#define BUCKET_CLOUD_SPLIT_H

#include "bucket/bucket.h"

// Runs and finishes a delete of several keys, or a get of a suffix, whose operation has begun. Keys are deleted one by
// one, 32 at a time. A suffix takes one get that learns the object's size, and a second unless the object is small.
void s3_split_start(struct ox_bucket *bucket, struct ox_bucket_call *call);

#endif
