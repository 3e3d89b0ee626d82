# shellcheck shell=bash
# Completion for bash. `oxbowctl __complete` finds the candidates. Neither they nor the command line are evaluated.

# Splits a line into `words`, and sets `quote` to the quote that is open at its end. COMP_WORDS would not do: it keeps
# quotes, and splits a URL at its colons. Only ~/, $NAME and ${NAME} are expanded.
_oxbowctl_split()
{
    local rest=$1 word='' begun='' char name variable='^([A-Za-z_][A-Za-z_0-9]*|\{[A-Za-z_][A-Za-z_0-9]*\})'
    words=() quote=''
    while [[ $rest ]]; do
        char=${rest:0:1} rest=${rest:1}
        if [[ $char == "$quote" ]]; then
            quote=''
        elif [[ $quote == \' ]]; then
            word+=$char
        elif [[ $char == \\ && (! $quote || $rest == [\$\`\"\\]*) ]]; then
            word+=${rest:0:1} rest=${rest:1}
        elif [[ $char == \$ && $rest =~ $variable ]]; then
            name=${BASH_REMATCH[0]//[\{\}]/} rest=${rest:${#BASH_REMATCH[0]}}
            word+=${!name-}
        elif [[ ! $quote && $char == [\'\"] ]]; then
            quote=$char
        elif [[ ! $quote && $char == [[:space:]] ]]; then
            [[ $begun ]] && words+=("$word")
            word='' begun=''
            continue
        elif [[ ! $begun && $char == \~ && $rest == /* ]]; then
            word=$HOME
        else
            word+=$char
        fi
        begun=1
    done
    words+=("$word")
}

_oxbowctl()
{
    local line=${COMP_LINE:0:COMP_POINT} words quote found name char
    COMPREPLY=()
    _oxbowctl_split "$line"
    found=$(command "${words[0]}" __complete "${words[@]:1}" 2>/dev/null </dev/null)
    (($? == 3)) && compopt -o default
    [[ $found ]] || return 0
    _oxbowctl_split "${line%"$2"}" # readline replaces only $2, which starts after a colon, an equals sign or a quote
    while IFS=$'\t' read -r name _; do
        [[ $name == */ ]] && compopt -o nospace
        name=${name:${#words[-1]}}
        if [[ $quote == \' ]]; then
            name=${name//\'/\'\\\'\'}
        elif [[ $quote ]]; then
            for char in \\ \$ \` \"; do
                name=${name//"$char"/"\\$char"}
            done
            name=${name//!/\"\\!\"}
        elif [[ $name ]]; then
            printf -v name %q "$name"
        fi
        COMPREPLY+=("$quote$name$quote")
    done <<<"$found"
}
complete -F _oxbowctl oxbowctl
