// azure.h - Azure Blob Storage. Its credentials are kept as follows:
//
//   kind           keys.token        keys.secret         keys.id
//   shared key                       the key in base64
//   SAS token      the whole query   its `sig`           its `sig`, decoded; no error quotes either form
//   bearer token   the token
#ifndef BUCKET_AZURE_AZURE_H
#define BUCKET_AZURE_AZURE_H

#include "bucket/cloud/provider.h"

extern const struct cloud_provider azure_provider;

#endif
