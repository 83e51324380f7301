/**
 * Name validation and `generateName`.
 *
 * Each validator returns upstream's error messages, or an empty list if the name is valid.
 *
 * Source: k8s.io/apimachinery pkg/util/validation, pkg/api/validation/name.go; apiserver pkg/storage/names.
 */

const label1123 = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/
const label1035 = /^[a-z]([-a-z0-9]*[a-z0-9])?$/
const subdomain1123 = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/
const qualifiedNamePart = /^([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]$/

function tooLongText(max: number): string {
  return `must be no more than ${max} characters`
}

function regexText(message: string, pattern: string, ...examples: string[]): string {
  if (examples.length === 0) return `${message} (regex used for validation is '${pattern}')`
  const listed = examples.map((example) => `'${example}'`).join(',  or ')
  return `${message} (e.g. ${listed}, regex used for validation is '${pattern}')`
}

const label1123Text = regexText(
  "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character",
  '[a-z0-9]([-a-z0-9]*[a-z0-9])?',
  'my-name',
  '123-abc',
)
const label1035Text = regexText(
  "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character",
  '[a-z]([-a-z0-9]*[a-z0-9])?',
  'my-name',
  'abc-123',
)
const subdomain1123Text = regexText(
  "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character",
  '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*',
  'example.com',
)
const qualifiedNameText = regexText(
  "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
  '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]',
  'MyName',
  'my.name',
  '123-abc',
)
const labelValueText = regexText(
  "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character",
  '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?',
  'MyValue',
  'my_value',
  '12345',
)

function check(text: string, { max, pattern, message }: { max: number; pattern: RegExp; message: string }) {
  const problems: string[] = []
  if (text.length > max) problems.push(tooLongText(max))
  if (!pattern.test(text)) problems.push(message)
  return problems
}

/** Used for namespaces and most short names. */
export function dns1123LabelProblems(text: string): string[] {
  const message = text.includes('.') && subdomain1123.test(text) ? 'must not contain dots' : label1123Text
  return check(text, { max: 63, pattern: label1123, message })
}

/** Used for Service names. */
export function dns1035LabelProblems(text: string): string[] {
  return check(text, { max: 63, pattern: label1035, message: label1035Text })
}

/** Used for most object names. */
export function dns1123SubdomainProblems(text: string): string[] {
  return check(text, { max: 253, pattern: subdomain1123, message: subdomain1123Text })
}

/** Validates `*.` followed by a DNS subdomain. */
export function wildcardProblems(text: string): string[] {
  return /^\*\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/.test(text)
    ? []
    : [
        "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and end with an alphanumeric character (e.g. '*.example.com', regex used for validation is '\\*\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')",
      ]
}

/** Validates a domain-prefixed path, such as `example.com/controller`. */
export function domainPathProblems(text: string): string[] {
  const slash = text.indexOf('/')
  if (slash === -1) return ['must be a domain-prefixed path (such as "acme.io/foo")']
  const domain = text.slice(0, slash)
  const path = text.slice(slash + 1)
  const problems = dns1123SubdomainProblems(domain)
  if (path === '') problems.push('must be a domain-prefixed path (such as "acme.io/foo")')
  else if (!/^[A-Za-z0-9/\-._~%!$&'()*+,;=:]+$/.test(path))
    problems.push("Invalid path (regex used for validation is '[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+')")
  return problems
}

/** Validates a name that only has to be a safe URL path segment, as in RBAC. */
export function pathSegmentProblems(text: string): string[] {
  if (text === '.' || text === '..') return [`may not be '${text}'`]
  return ['/', '%'].filter((part) => text.includes(part)).map((part) => `may not contain '${part}'`)
}

/** Validates `[prefix/]name`, used for label, annotation and taint keys and for resource names. */
export function qualifiedNameProblems(text: string): string[] {
  const parts = text.split('/')
  const [first = '', second] = parts
  if (parts.length > 2) {
    return [
      `a qualified name must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]') with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')`,
    ]
  }
  const problems: string[] = []
  if (second !== undefined) {
    if (first === '') problems.push('prefix part must be non-empty')
    else problems.push(...dns1123SubdomainProblems(first).map((problem) => `prefix part ${problem}`))
  }
  const name = second ?? first
  if (name === '') problems.push('name part must be non-empty')
  else if (name.length > 63) problems.push(`name part ${tooLongText(63)}`)
  if (!qualifiedNamePart.test(name)) problems.push(qualifiedNameText)
  return problems
}

export function labelValueProblems(text: string): string[] {
  const problems = text.length > 63 ? [tooLongText(63)] : []
  if (text !== '' && !qualifiedNamePart.test(text)) problems.push(labelValueText)
  return problems
}

/** A port name must be an IANA service name. */
export function portNameProblems(text: string): string[] {
  const problems: string[] = []
  if (text.length > 15) problems.push(tooLongText(15))
  if (!/^[-a-z0-9]+$/.test(text))
    problems.push('must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)')
  if (!/[a-z]/.test(text)) problems.push('must contain at least one letter (a-z)')
  if (text.includes('--')) problems.push('must not contain consecutive hyphens')
  if (text.startsWith('-') || text.endsWith('-')) problems.push('must not begin or end with a hyphen')
  return problems
}

/** Uses relaxed validation: any printable ASCII character except "=". */
export function envVarNameProblems(text: string): string[] {
  if (text === '') return ['environment variable name must not be empty']
  if (/^[\x20-\x3c\x3e-\x7e]+$/.test(text)) return []
  return ["a valid environment variable name must consist only of printable ASCII characters other than '='"]
}

/** Validates a ConfigMap or Secret key. */
export function configMapKeyProblems(text: string): string[] {
  const problems = text.length > 253 ? [tooLongText(253)] : []
  if (!/^[-._a-zA-Z0-9]+$/.test(text)) {
    problems.push(
      regexText(
        "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
        '[-._a-zA-Z0-9]+',
        'key.name',
        'KEY_NAME',
        'key-name',
      ),
    )
  }
  if (text === '.' || text === '..') problems.push(`must not be '${text}'`)
  else if (text.startsWith('..')) problems.push(`must not start with '..'`)
  return problems
}

/** The supported formats for `metadata.name`. See Kind.nameFormat. */
export type NameFormat = 'subdomain' | 'label' | 'service' | 'path-segment'

const formats: Readonly<Record<NameFormat, (text: string) => string[]>> = {
  subdomain: dns1123SubdomainProblems,
  label: dns1123LabelProblems,
  service: dns1035LabelProblems,
  'path-segment': pathSegmentProblems,
}

/** Validates an object name. A `generateName` prefix may also end in a dash. */
export function nameProblems(format: NameFormat, text: string, isPrefix = false): string[] {
  // Like Kubernetes' maskTrailingDash, this also replaces the character before the dash.
  const isMasked = isPrefix && format !== 'path-segment' && text.length > 1 && text.endsWith('-')
  const checked = isMasked ? `${text.slice(0, -2)}a` : text
  return formats[format](checked)
}

const suffixLetters = 'bcdfghjklmnpqrstvwxz2456789'
const suffixLength = 5
const generatedBaseMax = 58

/** A source of random integers in [0, bound), such as the platform's `Random`. */
export interface Draw {
  int(bound: number): number
}

/** Truncates `base` to 58 characters and appends five random ones. */
export function generateName(base: string, draw: Draw): string {
  return base.slice(0, generatedBaseMax) + nameSuffix(draw, suffixLength)
}

/** Returns random characters from an alphabet without vowels or lookalikes. */
export function nameSuffix(draw: Draw, length: number): string {
  let text = ''
  for (let i = 0; i < length; i += 1) text += suffixLetters[draw.int(suffixLetters.length)] ?? ''
  return text
}
