// configs.h - how a copy's configs differ from those of its source. No I/O.
//
// Each function returns a sentence, which the caller frees, or NULL. The configs in `excluded` are not copied.
#ifndef KAFKA_MIRROR_CONTROL_CONFIGS_H
#define KAFKA_MIRROR_CONTROL_CONFIGS_H

#include "kafka/mirror/state/registry.h"

// The source allows larger batches than this broker. The topic is copied all the same, because few topics have any.
char *configs_explain_size(const struct ox_mirrors *m, const struct source_topic *source);
// The copy does not take some configs or defaults over.
char *configs_explain_omitted(const struct source_metadata *metadata, const struct source_topic *source,
                              const struct ox_patterns *excluded);
// Some values have no known meaning.
char *configs_explain_unknown(const struct source_topic *source, const struct ox_patterns *excluded);
// Once it is writable, the copy may delete records that the source keeps. If there is no copy, a new one would.
char *configs_explain_loss(const struct ox_mirrors *m, const struct source_topic *source, const struct ox_patterns *excluded);

#endif
