/** The only output of `tri __complete` if the shell should complete a path. */
export const FILES = ":files";

/**
 * The scripts pass the words up to the cursor to `tri __complete`, which prints one candidate per line, optionally
 * followed by a tab and a description. They contain no commands, so they stay valid after an upgrade.
 */
export const SCRIPTS = {
  bash: `# Completion of tri for bash.
_tri() {
  local line=\${COMP_LINE:0:COMP_POINT} words candidate
  # COMP_WORDS is also split at "=" and ":".
  read -a words <<<"$line"
  if [[ $line == *[^\\\\]' ' ]]; then words+=(""); fi
  if [[ -z $line ]]; then words=("\${COMP_WORDS[@]:0:COMP_CWORD+1}"); fi
  local kept=\${words[-1]%"\${words[-1]##*[=:]}"}
  COMPREPLY=()
  while IFS=$'\\t' read -r candidate _; do
    if [[ $candidate == ${FILES} ]]; then compopt -o default; else COMPREPLY+=("\${candidate#"$kept"}"); fi
  done < <("\${words[0]/#\\~/$HOME}" __complete -- "\${words[@]:1}" 2>/dev/null)
  if [[ \${COMPREPLY[0]:-} == *= ]]; then compopt -o nospace; fi
}
complete -F _tri tri
`,
  zsh: `#compdef tri
_tri() {
  local -a lines
  lines=(\${(f)"$(\${~words[1]} __complete -- "\${(@Q)words[2,CURRENT]}" 2>/dev/null)"})
  if [[ $lines[1] == ${FILES} ]]; then
    compset -P '--*='
    _files
  else
    lines=("\${(@)lines//:/\\\\:}")
    lines=("\${(@)lines/$'\\t'/:}")
    if [[ $lines == *= ]]; then _describe tri lines -S ''; else _describe tri lines; fi
  fi
}
if [[ $funcstack[1] == _tri ]]; then
  _tri "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }
  compdef _tri tri
fi
`,
  fish: `# Completion of tri for fish.
function __tri_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program (string replace -r '^~' $HOME -- $words[1])
    set -l lines ($program __complete -- $words[2..] "$current" 2>/dev/null)
    if test "$lines" = ${FILES}
        __fish_complete_path "$current"
    else
        string join \\n -- $lines
    end
end
complete -c tri -f -a '(__tri_complete)'
`,
} as const;
