/** Reads a scenario directory: manifests to apply or delete, and scripts, in file-name order. */
import { readdirSync, statSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { startCommand } from '../clients/program.ts'
import { deleteObjects, readManifests } from '../manifests.ts'
import type { ScenarioStep } from './types.ts'

const outputLinesMax = 20

export function readScenario(location: string | URL): readonly ScenarioStep[] {
  const path = location instanceof URL ? fileURLToPath(location) : resolve(location)
  if (!statSync(path).isDirectory()) return [stepOf(path)]
  return readdirSync(path)
    .filter((name) => !/^\.|~$|\.(md|txt)$|^kustomization\./.test(name))
    .sort(new Intl.Collator('en', { numeric: true }).compare)
    .map((name) => resolve(path, name))
    .filter((file) => statSync(file).isFile())
    .map(stepOf)
}

function stepOf(path: string): ScenarioStep {
  const name = basename(path)
  if (/\.(ya?ml|json)$/.test(name)) {
    const objects = readManifests([path])
    if (/\.delete\.\w+$/.test(name)) return { name, run: ({ client }) => deleteObjects(client, objects) }
    return { name, run: (cluster) => cluster.apply(...objects) }
  }
  const isExecutable = (statSync(path).mode & 0o111) !== 0
  if (!isExecutable && !name.endsWith('.sh'))
    throw new TypeError(`step ${path} is neither a manifest nor executable; run chmod +x on it, or move it`)
  const command = isExecutable ? [path] : ['sh', '-e', path]
  return { name, run: ({ kubeconfigPath }, signal) => runScript(command, kubeconfigPath, signal) }
}

async function runScript(
  command: readonly string[],
  kubeconfigPath: string,
  signal: AbortSignal,
): Promise<void> {
  const output: string[] = []
  const script = await startCommand(command, kubeconfigPath, (line) => {
    if (output.push(line) > outputLinesMax) output.shift()
  })
  signal.addEventListener('abort', script.kill)
  const failure = await script.exited
  signal.removeEventListener('abort', script.kill)
  if (failure !== undefined) throw new Error([`the script ${failure}`, ...output].join('\n'))
}
