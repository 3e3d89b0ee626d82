# Completion for fish. `oxbowctl __complete` finds the candidates. Neither they nor the command line are evaluated.
function __oxbowctl_complete
    set -l typed
    for word in (commandline -opc)
        if set -l parts (string match -r -- '^([^$]*)\$(\w+)(.*)$' $word)
            set -l name $parts[3]
            set word "$parts[2]$$name$parts[4]"
        end
        set -a typed (string replace -r -- '^~/' $HOME/ $word)
    end
    command -q $typed[1]; or return
    set -l current (commandline -ct | string unescape)
    command $typed[1] __complete $typed[2..] "$current" 2>/dev/null </dev/null
    if test $status = 3
        __fish_complete_path "$current"
    end
end
complete -c oxbowctl -f -a '(__oxbowctl_complete)'
