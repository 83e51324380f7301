/** The usage error of `skedia store`. */
import { CliError } from '../../lib/component/cli-error.ts'

/** Reports invalid or conflicting flags, with exit code 64. */
export function refuse(message: string, fix?: string): CliError {
  return new CliError({
    code: 'E_USAGE',
    message: 'skedia store cannot start with these flags',
    found: message,
    fixes: fix === undefined ? [] : [{ command: fix }],
  })
}
