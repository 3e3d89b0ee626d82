// sql.c - embeds the SQL files of this folder.
#include "metastore/postgres/sql.h"

const char pg_prepare_sql[] = {
#embed "prepare.sql"
    , 0};

const char pg_schema_sql[] = {
#embed "schema.sql"
    , 0};

const char pg_routines_sql[] = {
#embed "routines.sql"
    , 0};

const char pg_rows_sql[] = {
#embed "rows.sql"
    , 0};

const char pg_guards_sql[] = {
#embed "guards.sql"
    , 0};
