/**
 * Keeps data from controlling the user's terminal. Object fields, events and log lines can contain escape
 * sequences, so `main` passes the output of every command through `escapeOutput`. A command's own colours and
 * cursor movements carry a random marker in place of the escape character, which data cannot forge.
 */
import type { Output } from '../../cluster/host/shell.ts'

let marker: string | undefined

/** Stands for the control sequence `ESC [ code` in text written to the shell. */
export function controlSequence(code: string): string {
  marker ??= `<${crypto.getRandomValues(new Uint32Array(4)).join('')}>`
  return marker + code
}

/** Moves the cursor to the start of the line and clears it. */
export function eraseLine(): string {
  return controlSequence('G') + controlSequence('K')
}

/** Prints control characters other than tabs and line breaks as `\uXXXX`. JSON keeps its meaning. */
export function escapeOutput(output: Output): Output {
  return {
    ...output,
    write: (text) => {
      const escaped = text.replace(
        /(?![\t\n]|\r\n)\p{Cc}/gu,
        (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
      )
      output.write(marker === undefined ? escaped : escaped.replaceAll(marker, '\u001b['))
    },
  }
}
