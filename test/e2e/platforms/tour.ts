/** What must work wherever pods are simulated. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import { pollUntil } from '../../../harness/real/children.ts'

/** Runs a script and returns its output. @throws with `code`, `stdout` and `stderr` if it fails */
export type RunScript = (script: string) => Promise<string>

/** `skedia` is a function in the scripts, which runs the `node` on the PATH of `env`. */
export function shellWith(directory: string, env: Readonly<Record<string, string>>): RunScript {
  const own = { ...env, HOME: directory, KUBECONFIG: `${directory}/.local/state/skedia/skedia/kubeconfig` }
  return async (script) => {
    const args = ['-ec', `skedia() { node bin/skedia.js "$@"; }; ${script}`]
    return (await promisify(execFile)('/bin/sh', args, { env: own, maxBuffer: 1 << 26 })).stdout
  }
}

/** Returns the banner of `up`. `timeout` is a flag for the commands that start processes. */
export async function takeTour(t: Test, sh: RunScript, flags: string, timeout = ''): Promise<string> {
  t.teardown(() => sh('skedia down --purge || true'))
  const banner = await sh(`skedia up --detach --minimal --members 3 ${flags} ${timeout}`)
  await sh('kubectl create deployment web --image=skedia.local/web:1 --replicas=2')
  t.match(JSON.parse(await sh('skedia kill leader --json')), { lost: 0, duplicated: 0 })
  await sh(`skedia start leader ${timeout}`)
  const isAvailable = async () => /2\/2/.test(await sh('kubectl get deployment web || true'))
  await pollUntil('the deployment', isAvailable, { timeoutMs: 300_000, everyMs: 500 })
  t.match(JSON.parse(await sh('skedia status -o json')), { quorum: true })
  return banner
}
