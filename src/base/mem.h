// mem.h - allocation that never returns NULL, scope cleanup and small macros.
#ifndef BASE_MEM_H
#define BASE_MEM_H

#include <stddef.h>
#include <stdint.h>

// Memory of n bytes, zeroed; the process aborts when there is none. n may be 0.
void *ox_malloc(size_t n) __attribute__((malloc, returns_nonnull));
// Like ox_malloc, but the bytes are not initialised.
void *ox_malloc_raw(size_t n) __attribute__((malloc, returns_nonnull));
// count * size bytes, zeroed; an overflow of the product aborts.
void *ox_calloc(size_t count, size_t size) __attribute__((returns_nonnull));
// p resized to count * size bytes; new bytes are not zeroed.
void *ox_realloc(void *p, size_t count, size_t size) __attribute__((returns_nonnull));
// The array `items` of *cap elements, with room for at least `need`. It at least doubles if it must grow.
void *ox_grow(void *items, size_t *cap, size_t need, size_t size);
// Makes room for `need` elements in an array that is a pointer and a size_t capacity. Both start as zero, and the owner
// gives the pointer to ox_free. New elements are not zeroed. The arguments must have no side effects.
#define OX_RESERVE(items, cap, need)                                                                                     \
    ((void)((need) > (cap) ? (items) = (__typeof__(items))ox_grow((items), &(cap), (need), sizeof(__typeof__(*(items)))) \
                           : NULL))
// Adds an element to such an array and returns a pointer to it: `*OX_APPEND(a->items, a->count, a->cap) = item`. The
// assigned value must not read the array or its count, because C leaves the order of the two sides open.
#define OX_APPEND(items, count, cap) (OX_RESERVE((items), (cap), (size_t)(count) + 1), &(items)[(count)++])
// Gives memory back; NULL is allowed.
void ox_free(void *p);
// A copy of a string, to be given to ox_free.
char *ox_strdup(const char *s) __attribute__((returns_nonnull));
// A zero-terminated copy of n bytes, to be given to ox_free.
char *ox_strndup(const char *s, size_t n) __attribute__((returns_nonnull));
// A copy of n bytes, to be given to ox_free.
void *ox_memdup(const void *p, size_t n) __attribute__((returns_nonnull));
// printf into a fresh string, to be given to ox_free.
char *ox_asprintf(const char *format, ...) __attribute__((format(printf, 1, 2), returns_nonnull));

// Scope cleanup of a `char *` or other ox_malloc memory: `OX_CLEANUP(ox_free_ptr) char *s = ...`.
void ox_free_ptr(void *pointer_to_pointer);
#define OX_CLEANUP(fn) __attribute__((cleanup(fn)))

// The struct that embeds `member`, given a pointer to the member.
#define CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))
// Like CONTAINER_OF, but NULL for NULL. It evaluates `ptr` once.
#define CONTAINER_OR_NULL(ptr, type, member) ((type *)ox_container((ptr), offsetof(type, member)))
// For CONTAINER_OR_NULL.
static inline void *ox_container(void *member, size_t offset)
{
    return member ? (char *)member - offset : NULL;
}
#define OX_COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define OX_MIN(a, b) ((a) < (b) ? (a) : (b))
#define OX_MAX(a, b) ((a) > (b) ? (a) : (b))

#endif
