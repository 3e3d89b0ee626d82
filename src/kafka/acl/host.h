// host.h - the host of an ACL: "*", an IP address, or a range such as 10.0.0.0/8 (KIP-1276).
//
// An IPv6 address may have any spelling of RFC 4291, brackets and a zone, which is ignored. An IPv4 address equals its
// mapped form ::ffff:A.B.C.D, but no other IPv6 range covers it.
#ifndef KAFKA_ACL_HOST_H
#define KAFKA_ACL_HOST_H

#include <stdbool.h>

// False for text that matches no client, such as a host name.
bool ox_acl_host_is_valid(const char *host);
// True if the host covers a client's "ADDRESS:PORT". Only "*" covers a client whose address is unknown.
bool ox_acl_host_matches(const char *host, const char *peer);

#endif
