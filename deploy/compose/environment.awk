# Turns the output of `compose config` into a line "SERVICE NAME VALUE" for each variable that has a value, for deploy/cluster.
# `printf %b` decodes VALUE. The input is YAML, because Compose 1.29 cannot print JSON.

# Compose folds a long value into several lines.
name != "" && /^(       |$)/ {
  sub(/^ +/, "")
  if (value ~ /^"/ && match(value, /\\+$/) && RLENGTH % 2) value = substr(value, 1, length(value) - 1) $0
  else value = value " " $0
  next
}
{ flush() }
/^[^ ]/ { in_services = $1 == "services:" }
/^  [^ ]/ { service = substr($1, 1, length($1) - 1) }
/^    [^ ]/ { in_environment = $1 == "environment:" }
in_services && in_environment && /^      [^ ]/ {
  name = substr($1, 1, length($1) - 1)
  value = substr($0, length($1) + 8)
}
END { flush() }

function flush() {
  if (name != "" && value !~ /^(null|""|'')$/) print service, name, unquoted(value)
  name = ""
}

function unquoted(text,    quote, result, i, letter) {
  if (text ~ /^["']/) {
    quote = substr(text, 1, 1)
    text = substr(text, 2, length(text) - 2)
  }
  if (quote == "'") gsub(/''/, "'", text)
  gsub(/\$\$/, "$", text)
  for (i = 1; i <= length(text); i++) {
    letter = substr(text, i, 1)
    if (letter == "\\") {
      if (quote == "\"") letter = substr(text, ++i, 1)
      if (letter !~ /[" ]/) letter = "\\" letter
    }
    result = result letter
  }
  return result
}
