/** The example operator, and the expected finding for each of its bugs. */
import { spawnSync } from 'node:child_process'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { ControllerTestOptions } from './types.ts'

export const exampleBugs = [
  ['partial-create', 'crash:1:create:secrets:1', 'missing', 'Service default/shop'],
  ['no-retry', 'lose:1:create:persistentvolumeclaims:1', 'missing', 'Secret default/shop'],
  ['ignored-conflict', 'conflict:1:update:databases:1', 'different', 'Database default/shop'],
  ['generated-name', 'delay:1:pods', 'duplicated', 'Pod default/shop-*'],
  ['edge-triggered', 'expire:1:pods', 'different', 'Database default/shop'],
  ['delete-by-name', 'stale:3:2', 'wrongly deleted', 'PersistentVolumeClaim default/shop'],
] as const

export async function exampleTest(bug?: string): Promise<ControllerTestOptions> {
  const { operator } = await import(pathToFileURL('examples/operator/operator.mjs').href)
  return {
    controller: operator(bug),
    manifests: ['examples/operator/config'],
    scenario: 'examples/operator/steps',
    settleMs: 500,
    recoveryMs: 1000,
  }
}

/** Runs a shell command line in the example's directory, with `skedia` defined. */
export function runInExample(line: string): { status: number | null; stdout: string; stderr: string } {
  const script = `skedia() { ${quoted(process.execPath)} ${quoted(resolve('bin/skedia.js'))} "$@"; }; ${line}`
  return spawnSync('sh', ['-c', script], { cwd: 'examples/operator', encoding: 'utf8' })
}

export function exampleCommand(runsDirectory: string, rest: string): string {
  return `skedia test-controller --manifests config --scenario steps --runs '${runsDirectory}' ${rest}`
}
