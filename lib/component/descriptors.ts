/**
 * Detects that the process has run out of file descriptors. Its open connections keep working, so the problem
 * is not visible from outside the process.
 */
import { codeOf } from '../platform/assert.ts'
import type { Platform } from '../platform/platform.ts'
import type { ReportedProblem } from './problem.ts'

export function canOpenFiles({ files }: Pick<Platform, 'files'>): boolean {
  try {
    files.readText('/dev/null')
    return true
  } catch (error) {
    return codeOf(error) !== 'EMFILE' && codeOf(error) !== 'ENFILE'
  }
}

export function descriptorProblems(
  platform: Pick<Platform, 'files'>,
  name: string,
): readonly ReportedProblem[] {
  if (canOpenFiles(platform)) return []
  const fixes = [{ command: `skedia kill ${name} --no-measure` }, { command: `skedia start ${name}` }]
  return [
    {
      code: 'descriptors-exhausted',
      severity: 'warning',
      message: `${name} is out of file descriptors`,
      fixes,
    },
  ]
}
