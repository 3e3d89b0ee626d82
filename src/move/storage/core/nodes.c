// nodes.c - the paths of this module's metadata nodes, and plain calls on them from a sequence.
#include "move/storage/core/storage_int.h"

char *storage_path(const struct ox_storage *st, const char *format, ...)
{
    struct ox_str path = {0};
    va_list args;
    ox_str_addf(&path, "%s/", st->p.config.root);
    va_start(args, format);
    ox_str_addv(&path, format, args);
    va_end(args);
    return ox_str_take(&path);
}

void storage_read(struct ox_storage *st, struct ox_seq *s, struct ox_meta_get *get, char *give_path)
{
    ox_seq_bind(s, &get->op, "storage.read_node");
    ox_meta_get(st->p.meta, get, give_path);
    ox_free(give_path);
}

void storage_list(struct ox_storage *st, struct ox_seq *s, struct ox_meta_children *children, char *give_path)
{
    ox_seq_bind(s, &children->op, "storage.list_nodes");
    ox_meta_children(st->p.meta, children, give_path);
    ox_free(give_path);
}

void storage_remove(struct ox_storage *st, struct ox_seq *s, struct ox_meta_del *del, char *give_path)
{
    ox_seq_bind(s, &del->op, "storage.remove_node");
    ox_meta_del(st->p.meta, del, give_path, OX_META_ANY);
    ox_free(give_path);
}
