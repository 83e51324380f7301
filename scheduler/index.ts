/** The scheduler's public API. */
import type { Files } from '../lib/platform/files.ts'
import type { SchedulerConfiguration } from './configuration/configuration-file.ts'

export { defaultSchedulerSettings } from './configuration/plugin-selection.ts'
export type { SchedulingExplanation } from './explanation.ts'
export { type SchedulerConfig, startScheduler } from './scheduler.ts'
export { decideAgain, findRecordedDecision } from './why.ts'
export type { SchedulerConfiguration }

/**
 * Reads a KubeSchedulerConfiguration. The YAML parser and the API's schema are loaded only by this call.
 * @throws Error that names the field; FilesError
 */
export async function readSchedulerConfiguration(
  files: Files,
  path: string,
): Promise<SchedulerConfiguration> {
  const { parseConfiguration } = await import('./configuration/configuration-file.ts')
  return parseConfiguration(files.readText(path), files)
}
