/**
 * Interprets the command of a simulated container. It understands `exit N`, `true`, `false`, `sleep N` and
 * `echo`, joined by `;` or `&&`, directly or through `sh -c`. Interpretation stops at any other command.
 */
export interface FakeProgram {
  /** Logged when the container starts. */
  readonly lines: readonly string[]
  /** Undefined if it runs until it is killed. */
  readonly endsAfterMs: number | undefined
  readonly exitCode: number
}

/** Long enough for watchers to see the container running. */
const unknownTaskMs = 500

/** An unknown command succeeds in a task (an init container or a Job), and runs forever elsewhere. */
export function fakeProgram(
  words: readonly string[],
  { isTask = false }: { readonly isTask?: boolean } = {},
): FakeProgram {
  const isShell = /(^|\/)(ba|da|a)?sh$/.test(words[0] ?? '')
  const script = isShell && words[1] === '-c' ? (words[2] ?? '') : words.join(' ')
  const lines: string[] = []
  let elapsedMs = 0
  let exitCode = 0
  for (const step of script
    .split(/;|&&|\n/)
    .map((text) => text.trim())
    .filter(Boolean)) {
    const [command = '', ...rest] = step.split(/\s+/)
    const name = command.slice(command.lastIndexOf('/') + 1)
    if (name === 'echo') lines.push(rest.join(' ').replace(/^(['"])(.*)\1$/, '$2'))
    else if (name === 'true') exitCode = 0
    else if (name === 'false') exitCode = 1
    else if (name === 'sleep' && /^\d+(\.\d+)?$/.test(rest[0] ?? '')) elapsedMs += Number(rest[0]) * 1000
    else if (name === 'exit') return { lines, endsAfterMs: elapsedMs, exitCode: Number(rest[0] ?? exitCode) }
    else if (isTask && !(name === 'sleep' && /^(inf|\d)/.test(rest[0] ?? '')))
      return { lines, endsAfterMs: elapsedMs + unknownTaskMs, exitCode: 0 }
    else return { lines, endsAfterMs: undefined, exitCode: 0 }
  }
  return script === ''
    ? { lines, endsAfterMs: undefined, exitCode: 0 }
    : { lines, endsAfterMs: elapsedMs, exitCode }
}
