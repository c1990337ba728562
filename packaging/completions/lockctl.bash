# bash-completion loads this at the first TAB. lockctl makes the script from its own verbs.
eval "$(lockctl completion bash)"
