/** Reads manifests. Kustomize directories and Helm charts go through the user's kubectl and helm. */
import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { latestVersion } from '../../../lib/api/features.ts'
import { messageOf } from '../../../lib/platform/assert.ts'
import { createNodeProcesses } from '../../../lib/platform/node/processes.ts'
import { ProcessError } from '../../../lib/platform/processes.ts'
import { type NamedObject, parseManifests, readManifests } from '../../../cluster/library/manifests.ts'
import type { Manifest } from '../../../cluster/library/types.ts'
import type { ControllerTestOptions } from '../types.ts'

export interface Rendered {
  readonly objects: readonly NamedObject[]
  /** Whether kubectl or helm produced any of the objects. */
  readonly isRendered: boolean
}

const renderTimeoutMs = 120_000

/** @throws Error that names the missing tool, or repeats its complaint */
export async function render(
  manifests: readonly Manifest[],
  {
    values = [],
    kubernetesVersion = latestVersion,
  }: Pick<ControllerTestOptions, 'values' | 'kubernetesVersion'>,
): Promise<Rendered> {
  const objects: NamedObject[] = []
  const tools = new Set<string | undefined>()
  for (const manifest of manifests) {
    const path = manifest instanceof URL ? fileURLToPath(manifest) : manifest
    const command = typeof path === 'string' ? rendererOf(path, values, kubernetesVersion) : undefined
    if (command) tools.add(command[0])
    if (command === undefined) objects.push(...readManifests([manifest]))
    else objects.push(...parseManifests(await run(command), command.join(' ')).filter(isInstalled))
  }
  if (values.length > 0 && !tools.has('helm')) throw new Error('values need a Helm chart among the manifests')
  return { objects, isRendered: tools.size > 0 }
}

function rendererOf(path: string, values: readonly string[], version: string): readonly string[] | undefined {
  const has = (name: string): boolean => existsSync(join(path, name))
  if (['kustomization.yaml', 'kustomization.yml', 'Kustomization'].some(has))
    return ['kubectl', 'kustomize', path]
  if (!has('Chart.yaml') && !path.endsWith('.tgz')) return undefined
  const release = /[a-z]+(-[a-z]+)*/.exec(basename(resolve(path)).toLowerCase())?.[0] ?? 'release'
  // Without a cluster, helm would assume the Kubernetes version of its own build.
  const flags = ['--include-crds', '--namespace=default', `--kube-version=${version}.0`]
  return ['helm', 'template', release, resolve(path), ...flags, ...values.map((file) => `--values=${file}`)]
}

async function run([command = '', ...args]: readonly string[]): Promise<string> {
  try {
    return (await createNodeProcesses().run({ command, args, timeoutMs: renderTimeoutMs })).stdout
  } catch (cause) {
    const isMissing = cause instanceof ProcessError && cause.code === 'ENOENT'
    const reason = isMissing ? `${command} is not on the PATH` : messageOf(cause)
    const advice =
      command === 'helm' && !isMissing ? '\n    If the chart needs values, pass them with --values' : ''
    throw new Error(`cannot run "${command} ${args.join(' ')}": ${reason}${advice}`, { cause })
  }
}

/** Helm's hooks for other occasions are left out, and so are hook Jobs, which would run no process. */
function isInstalled({ kind, metadata }: NamedObject): boolean {
  const hook = metadata.annotations?.['helm.sh/hook']
  return hook === undefined || (hook.includes('install') && kind !== 'Job' && kind !== 'Pod')
}
