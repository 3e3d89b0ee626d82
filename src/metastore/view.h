// view.h - reads all persistent nodes as they were at one moment, a page at a time, while writes go on.
//
// A page is a sequence of whole nodes, in no particular order. Numbers are big endian:
//
//    0  4  bytes of the path, without its terminator
//    4  4  bytes of the value
//    8  8  version
//   16  8  created, ms since 1970
//   24  8  modified, ms since 1970
//   32     path, a zero byte, value
//
// Metadata snapshots store nodes in this form, so a change needs a new version of their format.
#ifndef METASTORE_VIEW_H
#define METASTORE_VIEW_H

#include "base/str.h"
#include "metastore/metastore.h"

enum ox_view_verb {
    OX_VIEW_FIRST = 1, // begins a view, in place of the store's previous one
    OX_VIEW_NEXT,
    OX_VIEW_END, // frees what the store keeps for the view; it may have none
};

// True unless the store is ZooKeeper, which cannot show one moment.
bool ox_meta_has_views(struct ox_meta *meta);
// Gives the next page in page->value, which is empty after the last. A page has at most about 4 MiB and one more node.
// The root is left out. A store has one view, and takes one such call at a time.
// Errors: UNSUPPORTED, CONFLICT (the view has ended, as with a lost connection), and those of a get.
void ox_meta_view(struct ox_meta *meta, struct ox_meta_get *page, enum ox_view_verb verb);

// The path and the value are borrowed.
struct ox_view_node {
    const char *path;
    struct ox_buf value;
    struct ox_meta_stat stat;
};
// Appends a node to a page.
void ox_view_node_append(struct ox_str *page, const struct ox_view_node *node);
// Takes the first node off `rest`, whose reference stays as it is. False if `rest` does not begin with a whole node.
bool ox_view_node_take(struct ox_buf *rest, struct ox_view_node *ret);

// Stores the nodes of a page with their versions and times, over any that exist. The page is borrowed until done. After
// an error, some of them may be stored. Errors: those of a multi.
void ox_meta_import(struct ox_meta *meta, struct ox_op *op, struct ox_buf page);

#endif
