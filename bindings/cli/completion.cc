// lockctl completion: scripts for the shells, made from the very verbs and flags that are parsed.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <sstream>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/usage.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

// What may stand as the value of a flag, or as an argument of a verb.
struct Values {
  std::vector<std::string> choices;  // if there are only so many
  std::string paths;                 // "files", "directories", or empty
};
struct Flag {
  std::string name;  // with its dashes
  std::string help;
  bool takes_value;
  Values values;
};
struct Verb {
  std::string path;  // "lease open"; empty for lockctl itself
  std::string help;
  std::vector<Flag> flags;
  std::vector<std::string> verbs;  // those below it
  Values values;                   // of its positional argument
};

Values values_of(const CLI::Option& option) {
  Values values;
  // As add_choice() left them: "one|other".
  const std::string& text = option.get_option_text();
  if (text.find('|') != std::string::npos) {
    std::istringstream choices(text);
    for (std::string choice; std::getline(choices, choice, '|');) values.choices.push_back(choice);
  }
  const std::string kind = option.get_positional() ? option.get_name() : option.get_type_name();
  if (kind == "FILE") values.paths = "files";
  if (kind == "DIR") values.paths = "directories";
  return values;
}

void collect(const CLI::App& app, const std::string& path, std::vector<Verb>& out) {
  Verb verb{path, app.get_description(), {}, {}, {}};
  for (const CLI::Option* option : app.get_options()) {
    const bool takes_value = option->get_items_expected_min() > 0;
    const Values values = values_of(*option);
    if (option->get_positional()) verb.values = values;
    for (const std::string& name : option->get_lnames()) {
      verb.flags.push_back({"--" + name, option->get_description(), takes_value, values});
    }
    for (const std::string& name : option->get_snames()) {
      verb.flags.push_back({"-" + name, option->get_description(), takes_value, values});
    }
  }
  for (const CLI::App* child : children(app)) verb.verbs.push_back(child->get_name());
  out.push_back(std::move(verb));
  for (const CLI::App* child : children(app)) {
    collect(*child, path + (path.empty() ? "" : " ") + child->get_name(), out);
  }
}

std::string join(const std::vector<std::string>& words) {
  std::string out;
  for (const std::string& word : words) out += (out.empty() ? "" : " ") + word;
  return out;
}

// 'it'\''s'
std::string shell_quoted(const std::string& text) {
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? "'\\''" : std::string(1, c);
  return out + "'";
}

// Of all verbs, quoted, with `between` between them.
std::string paths_of(const std::vector<Verb>& verbs, const char* between) {
  std::string out;
  for (const Verb& verb : verbs) {
    if (!verb.path.empty()) out += (out.empty() ? "" : between) + shell_quoted(verb.path);
  }
  return out;
}

// -- bash and zsh ---------------------------------------------------------------------------------

std::string flag_names(const Verb& verb) {
  std::vector<std::string> names;
  for (const Flag& flag : verb.flags) names.push_back(flag.name);
  return join(names);
}

// The shell function that both have in common. It takes the words between "lockctl" and the
// cursor, walks them down the tree of verbs, and sets `offered`, `flags` and `paths`.
std::string what_fits(const std::vector<Verb>& verbs) {
  std::string out = R"(_lockctl_what_fits() {
  local verb= word=
  for word in "$@"; do
    case "${verb:+$verb }$word" in
      )" + paths_of(verbs, "|") +
                    R"() verb="${verb:+$verb }$word" ;;
    esac
  done
  case $verb in
)";
  for (const Verb& verb : verbs) {
    const std::string words = join(verb.verbs.empty() ? verb.values.choices : verb.verbs);
    out += "    " + shell_quoted(verb.path) + ") offered=" + shell_quoted(words) +
           " flags=" + shell_quoted(flag_names(verb)) + " paths=" + verb.values.paths + " ;;\n";
  }
  out += "  esac\n  [[ -z $verb ]] || flags+=" + shell_quoted(" " + flag_names(verbs.front())) +
         "\n  case \"$verb $word\" in\n";
  for (const Verb& verb : verbs) {
    for (const Flag& flag : verb.flags) {
      if (!flag.takes_value) continue;
      // The global flags may stand behind any verb.
      out += (verb.path.empty() ? "    *" : "    ") + shell_quoted(verb.path + " " + flag.name) +
             ") offered=" + shell_quoted(join(flag.values.choices)) +
             " flags= paths=" + flag.values.paths + " ;;\n";
    }
  }
  return out + "  esac\n}\n";
}

// Behind a "--" all three scripts complete CMD as if it stood alone.
constexpr char kBash[] = R"sh(_lockctl() {
  local current=${COMP_WORDS[COMP_CWORD]} offered= flags= paths= before=() i
  for ((i = 1; i < COMP_CWORD; i++)); do
    if [[ ${COMP_WORDS[i]} == -- ]]; then
      if declare -F _command_offset >/dev/null; then
        _command_offset $((i + 1))
        return
      fi
      paths=files
      ((i + 1 < COMP_CWORD)) || [[ $current == */* ]] || paths=commands
      break
    fi
    # bash makes three words of --flag=value.
    [[ ${COMP_WORDS[i]} == = ]] || before+=("${COMP_WORDS[i]}")
  done
  [[ $current != = ]] || current=
  [[ -n $paths ]] || _lockctl_what_fits "${before[@]}"
  [[ -z $paths || $current != -* || -z $flags ]] || paths=
  COMPREPLY=()
  case $paths in
    '') mapfile -t COMPREPLY < <(compgen -W "$offered $flags" -- "$current") ;;
    commands) mapfile -t COMPREPLY < <(compgen -c -- "$current") ;;
    files)
      compopt -o filenames -o default 2>/dev/null
      mapfile -t COMPREPLY < <(compgen -f -- "$current") ;;
    directories)
      compopt -o filenames -o dirnames 2>/dev/null
      mapfile -t COMPREPLY < <(compgen -d -- "$current") ;;
  esac
}
complete -F _lockctl lockctl
)sh";

constexpr char kZsh[] = R"sh(_lockctl() {
  local offered= flags= paths= dashes=${words[(i)--]}
  if ((dashes < CURRENT)); then
    shift $dashes words
    ((CURRENT -= dashes))
    _normal
    return
  fi
  local -a before=("${(@)words[2,CURRENT-1]}")
  if [[ $PREFIX == --*=* ]]; then
    before+=("${PREFIX%%=*}")
    compset -P 1 '*='
  fi
  _lockctl_what_fits "${before[@]}"
  if [[ $PREFIX == -* && -n $flags ]]; then
    compadd -- ${=flags}
  elif [[ $paths == files ]]; then
    _files
  elif [[ $paths == directories ]]; then
    _files -/
  else
    compadd -- ${=offered}
  fi
}
if ((${+compstate})); then
  # zsh has loaded this file from its fpath for the first TAB, which waits for an answer.
  _lockctl "$@"
else
  ((${+functions[compdef]})) || { autoload -Uz compinit && compinit -i }
  compdef _lockctl lockctl
fi
)sh";

// -- fish -----------------------------------------------------------------------------------------

// Whether the words before the cursor name the verb $argv[1]; without it, any verb. Never behind a
// "--".
constexpr char kFishAt[] = R"sh(function __lockctl_at
  set -l verb ''
  for word in (commandline -opc)[2..]
    test "$word" = -- && return 1
    set -l longer (string trim -l -- "$verb $word")
    contains -- "$longer" $__lockctl_verbs && set verb $longer
  end
  not set -q argv[1] || test "$verb" = "$argv[1]"
end
function __lockctl_command
  set -l words (commandline -opc)
  set -e words[1..(contains -i -- -- $words)]
  set -l line (string escape -- $words) (commandline -ct)
  complete -C "$line"
end
complete -c lockctl -f
complete -c lockctl -n 'not __lockctl_at' -a '(__lockctl_command)'
)sh";

std::string for_fish(const Values& values) {
  if (values.paths == "files") return " -F";
  if (!values.paths.empty()) return " -f -a '(__fish_complete_directories (commandline -ct))'";
  return values.choices.empty() ? " -f" : " -f -a " + shell_quoted(join(values.choices));
}

std::string fish(const std::vector<Verb>& verbs) {
  std::string out = "set -g __lockctl_verbs " + paths_of(verbs, " ") + "\n" + kFishAt;
  for (const Verb& verb : verbs) {
    const std::string start = "complete -c lockctl -n \"__lockctl_at '" + verb.path + "'\"";
    for (const std::string& name : verb.verbs) {
      const auto child = std::find_if(verbs.begin(), verbs.end(), [&](const Verb& other) {
        return other.path == (verb.path.empty() ? name : verb.path + " " + name);
      });
      out += start + " -a " + name + " -d " + shell_quoted(child->help) + "\n";
    }
    for (const Flag& flag : verb.flags) {
      const bool is_long = flag.name.starts_with("--");
      // The global flags may stand behind any verb.
      out += (verb.path.empty() ? "complete -c lockctl -n __lockctl_at" : start) +
             (is_long ? " -l " + flag.name.substr(2) : " -s " + flag.name.substr(1)) +
             (flag.takes_value ? " -r" + for_fish(flag.values) : "") + " -d " +
             shell_quoted(flag.help) + "\n";
    }
    if (!verb.values.choices.empty() || !verb.values.paths.empty()) {
      out += start + for_fish(verb.values) + "\n";
    }
  }
  return out;
}

std::string script(const CLI::App& root, const std::string& shell) {
  std::vector<Verb> verbs;
  collect(root, "", verbs);
  if (shell == "bash") return what_fits(verbs) + kBash;
  return shell == "zsh" ? "#compdef lockctl\n" + what_fits(verbs) + kZsh : fish(verbs);
}

}  // namespace

void add_completion(Verbs& verbs) {
  auto shell = std::make_shared<std::string>();
  CLI::App* app = verbs.add("completion", "Print a completion script for bash, zsh or fish",
                            "Example:\n  source <(lockctl completion bash)");
  add_choice(app, "SHELL", *shell, {"bash", "zsh", "fish"}, "The shell to generate the script for")
      .required();
  verbs.on(app, [shell](Context& context) {
    std::string text = script(context.app, *shell);
    text.pop_back();  // line() ends it
    context.out.line(text);
    return kExitDone;
  });
}

}  // namespace holdfast::cli
