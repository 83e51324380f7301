/** `npm run conformance`: checks the options, and starts `worker.ts` in isolation. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { messageOf } from '../../lib/platform/assert.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { isolatedArguments, stopIsolated } from './isolation.ts'
import type { ConformanceOptions } from './run.ts'

const usage = `Usage: npm run conformance -- --e2e-test FILE [options]

  --e2e-test FILE    Kubernetes' e2e.test binary
  --images PATH      an OCI layout or Docker archive to load; repeatable
  --stand-ins        record that the images are not upstream's
  --kubernetes-version 1.N
                     the release that the clusters act as
  --kubectl FILE     the kubectl that the tests use (default: from the PATH)
  --focus REGEXP     run the tests that match; repeatable (default: \\[Conformance\\])
  --skip REGEXP      leave out the tests that match; repeatable
  --parallel N       tests at a time (default: 16)
  --clusters N       clusters; all but the first run only serial tests (default: 1)
  --rerun            run each failed test again, alone
  --out DIRECTORY    for results.tsv and logs (default: runs/conformance-TIME)
`
const usageExitCode = 64
const { files } = createNodePlatform({ component: 'conformance', logLevel: 'silent' })

function parseOptions(): ConformanceOptions | 'help' {
  const { values } = parseArgs({
    options: {
      'e2e-test': { type: 'string' },
      images: { type: 'string', multiple: true, default: [] },
      'stand-ins': { type: 'boolean', default: false },
      'kubernetes-version': { type: 'string' },
      kubectl: { type: 'string' },
      focus: { type: 'string', multiple: true, default: [String.raw`\[Conformance\]`] },
      skip: { type: 'string', multiple: true, default: [] },
      parallel: { type: 'string', default: '16' },
      clusters: { type: 'string', default: '1' },
      rerun: { type: 'boolean', default: false },
      out: {
        type: 'string',
        default: `runs/conformance-${new Date().toISOString().replace(/\W|\.\d+/g, '')}`,
      },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) return 'help'
  if (values['e2e-test'] === undefined) throw new Error('--e2e-test is required')
  const options = {
    e2eTest: existing('--e2e-test', values['e2e-test']),
    images: values.images.map((path) => existing('--images', path)),
    kubernetesVersion: values['kubernetes-version'],
    hasStandIns: values['stand-ins'],
    kubectl: values.kubectl === undefined ? 'kubectl' : existing('--kubectl', values.kubectl),
    focus: values.focus,
    skip: values.skip,
    processes: positive('--parallel', values.parallel),
    clusters: positive('--clusters', values.clusters),
    rerunsFailures: values.rerun,
    directory: resolve(values.out),
    commit: currentCommit(),
  }
  if (files.exists(`${options.directory}/results.tsv`))
    throw new Error(`--out: ${options.directory} already has results`)
  if (process.getuid?.() !== 0) throw new Error('must run as root, to create namespaces and containers')
  return options
}

function existing(flag: string, path: string): string {
  if (!files.exists(path)) throw new Error(`${flag}: ${path} does not exist`)
  return resolve(path)
}

function positive(flag: string, text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new Error(`${flag}: expected a positive integer, found "${text}"`)
  return Number(text)
}

function currentCommit(): string {
  try {
    const args = ['describe', '--always', '--dirty', '--abbrev=12', '--exclude=*']
    return execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).trim()
  } catch {
    return 'unknown'
  }
}

async function runIsolated(options: ConformanceOptions): Promise<number> {
  files.makeDirectory(options.directory)
  const worker = [
    process.execPath,
    fileURLToPath(new URL('worker.js', import.meta.url)),
    JSON.stringify(options),
  ]
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/_proxy$|^KUBE/i.test(name)))
  const child = spawn('unshare', isolatedArguments(files, options.directory, worker), {
    env,
    stdio: 'inherit',
  })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => child.pid && stopIsolated(files, child.pid))
  await once(child, 'exit')
  return child.exitCode ?? 2
}

async function main(): Promise<number> {
  let options: ConformanceOptions | 'help'
  try {
    options = parseOptions()
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n\n${usage}`)
    return usageExitCode
  }
  if (options !== 'help') return await runIsolated(options)
  process.stdout.write(usage)
  return 0
}

process.exitCode = await main()
