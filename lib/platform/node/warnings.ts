/**
 * Warnings for programs that use the package, about a mistake that makes a test weaker than it looks. They
 * are Node's process warnings with the name `SkediaWarning`, so a program can listen for them.
 */

/** A property test repeats a mistake in every run, so each text is printed once. */
const emitted = new Set<string>()
const emittedMax = 1000

export function warn(message: string): void {
  if (emitted.has(message)) return
  if (emitted.size >= emittedMax) emitted.clear()
  emitted.add(message)
  process.emitWarning(message, 'SkediaWarning')
  // tap runs tests with --no-warnings, which removes the listener that would print this.
  if (process.env['TAP'] === '1' && process.listenerCount('warning') === 0)
    process.stderr.write(`SkediaWarning: ${message}\n`)
}

/** For JavaScript callers, whose options no compiler checks. @returns `options` */
export function warnOfUnknownOptions<T extends object | undefined>(
  caller: string,
  options: T,
  known: readonly (keyof NonNullable<T> & string)[],
): T {
  for (const name of Object.keys(options ?? {}))
    if (!known.some((each) => each === name))
      warn(`${caller} ignores the unknown option "${name}"; its options are ${known.join(', ')}`)
  return options
}

/** Where the package shows the progress of a long call. */
export function standardError(): { readonly isTty: boolean; write(text: string): void } {
  return {
    isTty: process.stderr.isTTY === true,
    write: (text) => {
      process.stderr.write(text)
    },
  }
}
