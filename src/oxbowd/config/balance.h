// balance.h - from configuration keys to the load balancer's settings.
#ifndef OXBOWD_CONFIG_BALANCE_H
#define OXBOWD_CONFIG_BALANCE_H

#include "move/ownership/balance/balance.h"
#include "oxbowd/config/config.h"

// Fills in the values of the loadBalancer keys, in the balancer's units.
void settings_balance(const struct ox_config *c, struct ox_balance_settings *s);

#endif
