// balance.c - from configuration keys to the load balancer's settings.
#include "oxbowd/config/balance.h"

static uint64_t minutes_ns(double minutes)
{
    return OX_MAX((uint64_t)(minutes * 60 * OX_SEC), 100 * OX_MS);
}

void settings_balance(const struct ox_config *c, struct ox_balance_settings *s)
{
    s->report.interval_ns = (uint64_t)c->loadBalancerReportUpdateMinIntervalMillis * OX_MS;
    s->report.interval_max_ns = minutes_ns(c->loadBalancerReportUpdateMaxIntervalMinutes);
    s->report.change = (double)c->loadBalancerReportUpdateThresholdPercentage / 100;
    s->report.lifetime_ms = (uint64_t)c->loadBalancerBrokerLoadDataTTLInSeconds * 1000;
    s->report.history = c->loadBalancerHistoryResourcePercentage;
    s->report.cpu_weight = c->loadBalancerCPUResourceWeight;
    s->report.in_weight = c->loadBalancerBandwidthInResourceWeight;
    s->report.out_weight = c->loadBalancerBandwidthOutResourceWeight;
    s->report.network_bytes_per_s = c->loadBalancerOverrideBrokerNicSpeedGbps * 1e9 / 8;
    s->report.bundles = (size_t)c->loadBalancerMaxNumberOfBundlesInBundleLoadReport;
    s->place.margin = (double)c->loadBalancerAverageResourceUsageDifferenceThresholdPercentage / 100;
    s->place.topics_max = c->loadBalancerBrokerMaxTopics;
    s->shed.enabled = c->loadBalancerEnabled && c->loadBalancerSheddingEnabled;
    s->shed.with_policies = c->loadBalancerSheddingBundlesWithPoliciesEnabled;
    s->shed.interval_ns = minutes_ns(c->loadBalancerSheddingIntervalMinutes);
    s->shed.delay_ns = (uint64_t)c->loadBalanceSheddingDelayInSeconds * OX_SEC;
    s->shed.grace_ns = minutes_ns(c->loadBalancerSheddingGracePeriodMinutes);
    s->shed.target_std = c->loadBalancerBrokerLoadTargetStd;
    s->shed.overloaded = (double)c->loadBalancerBrokerOverloadedThresholdPercentage / 100;
    s->shed.hits = c->loadBalancerSheddingConditionHitCountThreshold;
    s->shed.brokers_max = c->loadBalancerMaxNumberOfBrokerSheddingPerCycle;
    s->split.enabled = c->loadBalancerEnabled && c->loadBalancerAutoBundleSplitEnabled;
    s->split.transfer = c->loadBalancerAutoUnloadSplitBundlesEnabled;
    s->split.interval_ns = minutes_ns(c->loadBalancerSplitIntervalMinutes);
    s->split.hits = c->loadBalancerNamespaceBundleSplitConditionHitCountThreshold;
    s->split.per_cycle = c->loadBalancerMaxNumberOfBundlesToSplitPerCycle;
    s->split.bundles_max = c->loadBalancerNamespaceMaximumBundles;
    s->split.zone_bundles_max = c->loadBalancerZoneMaximumBundles;
    s->split.topics_max = (double)c->loadBalancerNamespaceBundleMaxTopics;
    s->split.sessions_max = (double)c->loadBalancerNamespaceBundleMaxSessions;
    s->split.messages_per_s_max = (double)c->loadBalancerNamespaceBundleMaxMsgRate;
    s->split.bytes_per_s_max = (double)c->loadBalancerNamespaceBundleMaxBandwidthMbytes * 1024 * 1024;
}
