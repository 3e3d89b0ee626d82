// topic_properties.h - properties of a topic that was just created.
#ifndef ADMIN_TOPIC_TOPIC_PROPERTIES_H
#define ADMIN_TOPIC_TOPIC_PROPERTIES_H

#include "admin/rest/request.h"

// Sets the properties of the request's topic and answers 204, or 400 if they are not an object of strings.
// `properties` is borrowed until the request is answered.
void admin_properties_set(struct admin_request *r, json_t *properties);

// False if an object has more than OX_PROPERTIES_MAX members; the request has then been answered.
bool admin_properties_count_fits(struct admin_request *r, const json_t *properties);
// False unless a new topic can have these properties; the request has then been answered.
bool admin_properties_fit(struct admin_request *r, json_t *properties);

#endif
