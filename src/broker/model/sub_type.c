// sub_type.c - the names of the subscription types.
#include "broker/model/sub_type.h"

const char *ox_sub_type_name(enum ox_sub_type type)
{
    static const char *const names[] = {[OX_SUB_EXCLUSIVE] = "Exclusive",
                                        [OX_SUB_SHARED] = "Shared",
                                        [OX_SUB_FAILOVER] = "Failover",
                                        [OX_SUB_KEY_SHARED] = "Key_Shared"};
    return names[type];
}
