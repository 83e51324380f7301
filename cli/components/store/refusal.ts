/** Why `skedia store` does not start. */
import { CliError } from '../../../cluster/cli-error.ts'

/** Flags that cannot work, or not together: exit code 64. */
export function refuse(message: string, fix?: string): CliError {
  return new CliError({
    code: 'E_USAGE',
    message: 'skedia store cannot start with these flags',
    found: message,
    fixes: fix === undefined ? [] : [{ command: fix }],
  })
}
