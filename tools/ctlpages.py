"""The pages of oxbowctl that are made from its table: the man page and docs/reference/oxbowctl.md. Used by tools/ctlgen.py."""
import re
import textwrap

MARK = re.compile(r"(<!-- verbs -->\n)(.*?)(<!-- end of verbs -->)", re.S)


def value_shown(item):
    return "" if item.get("type") == "flag" else item.get("value", "")


# ---- man page -----------------------------------------------------------------------------------------------------------


def roff(text):
    """Plain text for roff: backslashes, dashes and quotes."""
    return text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq")


def lines(text):
    """Plain text as lines for roff; none of them is a request."""
    wrapped = textwrap.wrap(text, 72, break_long_words=False, break_on_hyphens=False)
    return [("\\&" if line.startswith((".", "'")) else "") + roff(line) for line in wrapped]


def names_shown(item):
    names = [item["name"]] if item.get("positional") else []
    return ", ".join(names + item.get("names", []))


def word_help(item):
    text = item["help"]
    if item.get("values"):
        text += f" ({', '.join(item['values'])})"
    if "default" in item and item.get("type") != "flag":
        text += f" (default {item['default']})"
    return text + ("; required" if item.get("required") and not item.get("positional") else "")


def man_word(item):
    value = "" if item.get("positional") or not value_shown(item) or item.get("values") else f" \\fI{roff(value_shown(item))}\\fR"
    return [".TP", f"\\fB{roff(names_shown(item))}\\fR{value}", *lines(word_help(item))]


def synopsis(noun, row):
    words = [f"\\fB{roff(noun['noun'])}\\fR", f"\\fB{roff(row['verb'])}\\fR" if row["verb"] else ""]
    words += [f"\\fI{roff(item['name'])}\\fR" if not item.get("optional") else f"[\\fI{roff(item['name'])}\\fR]{'...' * item.get('many', 0)}" for item in row["words"] if item["positional"]]
    words += ["[\\fIOPTION\\fR]..."] if any(not item["positional"] for item in row["words"]) else []
    return " ".join(word for word in words if word)


def man_row(noun, row):
    out = [f".SS {synopsis(noun, row)}", *lines(row["summary"] + ".")]
    out += [".br", *lines(row["help"])] if row.get("help") else []
    out += [line for item in row["words"] for line in man_word(item)]
    return [*out, ".PP", "Example:", f"\\fB{roff(row['example'])}\\fR"]


MAN_TEXT = """.SH NAME
oxbowctl \\- administer an Oxbow broker
.SH SYNOPSIS
.B oxbowctl
.RI [ OPTION ]...
.I NOUN
.RI [ VERB ]
.IR ...
.SH DESCRIPTION
oxbowctl administers a running broker through its REST API.
It can also produce and consume messages.
Nouns, verbs and options match those of pulsar\\-admin where it has them.
A verb's options may appear anywhere after the verb.
Results are printed as tables;
.B \\-o json
prints the broker's JSON response instead.
.PP
A topic is written persistent://TENANT/NAMESPACE/NAME,
TENANT/NAMESPACE/NAME, or NAME in public/default.
Times are written as 30s, 10m, 3h, 2d, 1w; a bare number is seconds.
Sizes are written as 4096, 10M, 16G.
Where a policy allows it, \\-1 means no limit.
"""
MAN_END = """.SH EXIT STATUS
0: success.
1: failure; standard error gives the reason.
2: usage error.
.SH ENVIRONMENT
.TP
.B OXBOWCTL_URL
HTTP URL of the broker, used when \\-\\-url is not given
.SH SEE ALSO
.BR oxbowd (8)
"""


def in_order(found, overview):
    return [noun for _, items in overview for name in items for noun in found if noun["noun"] == name]


def man(found, overview, options):
    out = ['.TH OXBOWCTL 1 "" "Oxbow" "User Commands"', MAN_TEXT.rstrip("\n"), ".SH COMMANDS"]
    for heading, items in overview:
        out += [f".SS {heading}", *(line for name, summary in items.items() for line in man_word({"names": [name], "help": summary}))]
    out += [".SH OPTIONS", *(line for item in options for line in man_word(item))]
    for noun in in_order(found, overview):
        out += [f".SH {roff(noun['noun'].upper())}", *lines(noun["about"] + ".")]
        out += lines(f"The verbs of {noun['also']} are also available under {noun['noun']}.") if noun.get("also") else []
        out += [line for heading, rows in noun["sections"] if heading for line in man_word({"names": [heading], "help": ", ".join(rows)})]
        out += [line for _, rows in noun["sections"] for row in rows.values() for line in man_row(noun, row)]
    return "\n".join(out) + "\n" + MAN_END


# ---- docs ---------------------------------------------------------------------------------------------------------------


def short(route):
    """A route with TOPIC and NS as docs/reference/admin.md has them."""
    method, _, path = route.partition(" ")
    for name, shown in (("{topic}", "TOPIC"), ("{namespace}", "NS")):
        if path.startswith(name):
            path = shown + path[len(name):]
    return f"`{method} {path}`"


def docs(text, found, overview):
    """docs/reference/oxbowctl.md with its tables made anew."""
    out = ["| subject | commands |", "|---|---|", *(f"| {heading} | `{'`, `'.join(items)}` |" for heading, items in overview), ""]
    for noun in in_order(found, overview):
        out += [f"### {noun['noun']}: {noun['about']}", "", "| verb | description | REST request |", "|---|---|---|"]
        for heading, rows in noun["sections"]:
            out += [f"| **{heading}** | | |"] if heading else []
            out += [f"| `{row['verb'] or noun['noun']}` | {row['summary'].replace('|', '/')} | {' '.join(map(short, row['routes'])) or '-'} |" for row in rows.values()]
        out += ["", f"The verbs of `{noun['also']}` are also available under `{noun['noun']}`."] if noun.get("also") else []
        out.append("")
    return MARK.sub(lambda match: match.group(1) + "\n".join(["", *out]) + match.group(3), text)
