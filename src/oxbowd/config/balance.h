// balance.h - from configuration keys to the load balancer's settings.
#ifndef OXBOWD_CONFIG_BALANCE_H
#define OXBOWD_CONFIG_BALANCE_H

#include "move/ownership/balance/balance.h"
#include "oxbowd/config/config.h"

// The values of the loadBalancer keys, in the balancer's units.
struct ox_balance_settings settings_balance(const struct ox_config *c);

#endif
