/**
 * What `rheactl completion SHELL` prints. Each script runs the program as it was typed, so `./rheactl` works too. The
 * answer has a line `word TAB description` for each candidate, and then a directive: `:0` asks the shell to complete
 * file names (see candidates.ts).
 */
import { COMPLETE } from "./candidates.js";

const bash = `# Completion of rheactl. In ~/.bashrc: source <(rheactl completion bash)
_rheactl() {
  local line=\${COMP_LINE:0:COMP_POINT} words answer
  # Not COMP_WORDS, which is also cut at the colon of host:port.
  IFS=$' \\t' read -a words <<<"$line"
  [[ $line == *[[:space:]] ]] && words+=("")
  COMPREPLY=()
  while IFS=$'\\t' read -r answer _; do
    case $answer in
      :0) compopt -o default 2>/dev/null ;;
      :*) ;;
      *) [[ $COMP_WORDBREAKS == *=* ]] && answer=\${answer#*=}; COMPREPLY+=("$answer") ;;
    esac
  done < <("\${1/#\\~/$HOME}" ${COMPLETE} "\${words[@]:1}" 2>/dev/null </dev/null)
}
complete -F _rheactl rheactl
`;

const zsh = `#compdef rheactl
# Completion of rheactl. In ~/.zshrc, after compinit: source <(rheactl completion zsh)
_rheactl() {
  local -a answers
  answers=("\${(@f)$(\${~words[1]} ${COMPLETE} "\${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null </dev/null)}")
  if [[ $answers[-1] == :0 ]]; then
    compset -P '--*='
    _files
  else
    answers=("\${(@)answers[1,-2]/$'\\t'/:}")
    _describe rheactl answers
  fi
}
if [[ $funcstack[1] == _rheactl ]]; then _rheactl "$@"; else compdef _rheactl rheactl; fi
`;

const fish = `# Completion of rheactl: rheactl completion fish > ~/.config/fish/completions/rheactl.fish
function __rheactl_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program (string replace -r '^~' $HOME -- $words[1])
    set -e words[1]
    for answer in ($program ${COMPLETE} $words "$current" 2>/dev/null </dev/null)
        switch $answer
            case :0
                __fish_complete_path "$current"
            case ':*'
            case '*'
                printf '%s\\n' $answer
        end
    end
end
complete -c rheactl -f -a '(__rheactl_complete)'
`;

export const COMPLETION_SCRIPTS = { bash, zsh, fish };
