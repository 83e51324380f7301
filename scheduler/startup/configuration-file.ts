/** Reads the KubeSchedulerConfiguration that a flag names. */
import { messageOf } from '../../lib/platform/assert.ts'
import type { SchedulerConfiguration } from '../index.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { Files } from '../../lib/platform/files.ts'

/**
 * Loads the scheduler lazily, to keep `skedia up` fast.
 * @throws CliError E_USAGE
 */
export async function schedulerConfigurationAt(files: Files, path: string): Promise<SchedulerConfiguration> {
  const { readSchedulerConfiguration } = await import('../index.ts')
  try {
    return await readSchedulerConfiguration(files, path)
  } catch (error) {
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot use the scheduler configuration ${path}`,
      found: messageOf(error),
      fixes: [{ command: `$EDITOR ${quoted(path)}`, why: 'docs/guides/scheduling.md lists the fields' }],
      cause: error,
    })
  }
}
