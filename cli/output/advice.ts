/**
 * Advice is written as `skedia status`, wherever it arises: in the CLI, the supervisor or a kubelet. `main`
 * passes the output of commands through `adaptAdvice`, so that each names a program that the user can run.
 */
import type { Output } from '../../cluster/host/shell.ts'
import { subcommandCatalog } from '../catalog.ts'

/**
 * The commands that advice may suggest for this machine. `skedia join` is run on another machine, and no
 * advice starts a single component.
 */
const commandNames = subcommandCatalog
  .filter(({ name, group }) => name !== 'join' && group !== 'Single components')
  .map(({ name }) => name)

/**
 * After one of these words, `skedia` must not be replaced: it is already adapted, is the name of a cluster,
 * or begins an error message about a command.
 */
const precedingWords = ['npx', 'exec', 'yarn', '--name', 'cluster', '✗']

/**
 * Matches `skedia` in a suggested command. A command that is followed by "is" or a colon is the subject of a
 * sentence, and is not matched.
 */
const advicePattern = new RegExp(
  `(?<=^|[\\s"'\`(])(?<!(?:${precedingWords.join('|')}) )skedia(?= (?:${commandNames.join('|')})(?![\\w:-]| is ))`,
  'g',
)

/** Puts `program` in place of `skedia` in each command that the text suggests. */
export function adaptAdviceText(text: string, program: string): string {
  return text.replace(advicePattern, () => program)
}

/** JSON is for programs, and stays as it is. */
export function adaptAdvice(output: Output, program: string): Output {
  return {
    ...output,
    write: (text) => output.write(/^[[{]/.test(text) ? text : adaptAdviceText(text, program)),
  }
}
