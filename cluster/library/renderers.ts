/** Renders kustomizations and Helm charts with the user's kubectl and helm. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { latestVersion } from '../../lib/api/features.ts'
import { codeOf } from '../../lib/platform/assert.ts'

export interface RenderOptions {
  /** Files of values for every Helm chart. */
  readonly values?: readonly string[] | undefined
  readonly kubernetesVersion?: string | undefined
}

const limits = { timeout: 120_000, maxBuffer: 256 * 1024 * 1024 }

/** The command that prints the manifests at `path`. Undefined if they are plain files. */
export function rendererOf(
  path: string,
  { values = [], kubernetesVersion = latestVersion }: RenderOptions,
): readonly [string, ...string[]] | undefined {
  const has = (name: string): boolean => existsSync(join(path, name))
  if (['kustomization.yaml', 'kustomization.yml', 'Kustomization'].some(has))
    return ['kubectl', 'kustomize', resolve(path)]
  if (!has('Chart.yaml') && !path.endsWith('.tgz')) return undefined
  const release = /[a-z]+(-[a-z]+)*/.exec(basename(resolve(path)).toLowerCase())?.[0] ?? 'release'
  // Without a cluster, helm would assume the Kubernetes version of its own build.
  const flags = ['--include-crds', '--namespace=default', `--kube-version=${kubernetesVersion}.0`]
  return ['helm', 'template', release, resolve(path), ...flags, ...values.map((file) => `--values=${file}`)]
}

/**
 * Runs the renderer synchronously, so that no virtual time passes meanwhile and a simulated run stays
 * deterministic.
 * @throws Error that names the missing program, or contains its error output
 */
export function runRenderer([command, ...args]: readonly [string, ...string[]]): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, { encoding: 'utf8', ...limits })
  if (status === 0) return stdout
  const advice = command === 'helm' ? '\n    If the chart needs values, pass them with --values' : ''
  const reason =
    codeOf(error) === 'ENOENT' ? `${command} is not on the PATH` : (error?.message ?? stderr.trim() + advice)
  throw new Error(`cannot run "${command} ${args.join(' ')}": ${reason}`, { cause: error })
}
