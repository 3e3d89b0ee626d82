// lifecycle.h - what a bucket's lifecycle configuration means for the objects under one prefix.
#ifndef BUCKET_S3_LIFECYCLE_H
#define BUCKET_S3_LIFECYCLE_H

#include "bucket/bucket.h"

// Judges the answer to GetBucketLifecycleConfiguration. `beginnings` is as for ox_bucket_get_rules. All signs are false
// unless the document is a complete configuration.
struct ox_bucket_signs s3_lifecycle_read(struct ox_buf document, const char *prefix, const char *beginnings);

#endif
