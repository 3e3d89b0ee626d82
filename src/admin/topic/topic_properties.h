// topic_properties.h - properties of a topic that was just created.
#ifndef ADMIN_TOPIC_TOPIC_PROPERTIES_H
#define ADMIN_TOPIC_TOPIC_PROPERTIES_H

#include "admin/rest/request.h"

// Sets the properties of the request's topic and answers 204, or 400 if they are not an object of strings.
// `properties` is borrowed until the request is answered.
void admin_properties_set(struct admin_request *r, json_t *properties);

#endif
