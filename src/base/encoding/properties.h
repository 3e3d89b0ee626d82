// properties.h - the syntax of a settings file: Java properties, plus the comments and quotes that people add to them.
#ifndef BASE_ENCODING_PROPERTIES_H
#define BASE_ENCODING_PROPERTIES_H

#include "base/str.h"

// A reader of one text. Set `text` and zero the rest. The strings are valid until the next call.
struct ox_properties {
    const char *text;    // public: what has not been read yet
    int number;          // read-only: the line on which the setting begins, from 1
    const char *key;     // read-only: the whole line if it has neither '=' nor ':'
    const char *value;   // read-only: without comment, quotes and escapes; NULL if the line has no separator
    const char *literal; // read-only: the value as it was written
    // private
    int lines;
    struct ox_str line, plain;
};

// Reads the next setting. Lines end with LF, CR LF or CR, and a backslash at the end continues a line. A line that
// begins with '#' or '!' is a comment, and so is an unquoted '#' after white space. Returns false at the end of the
// text, having freed the reader's memory.
bool ox_properties_next(struct ox_properties *p);

// Removes white space, no-break spaces and byte order marks from both ends, in place.
char *ox_properties_trim(char *text);

// Trims the text and removes one pair of quotes around it, in place.
char *ox_properties_unquote(char *text);

#endif
