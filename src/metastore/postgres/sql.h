// sql.h - the SQL files of this folder: pg_NAME_sql is the zero-terminated text of NAME.sql.
#ifndef METASTORE_POSTGRES_SQL_H
#define METASTORE_POSTGRES_SQL_H

extern const char pg_prepare_sql[], pg_schema_sql[], pg_routines_sql[], pg_rows_sql[], pg_guards_sql[];

#endif
