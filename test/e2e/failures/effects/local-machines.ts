/** Injects the table's faults into three local machines, with the commands that a user would type. */
import { spawn } from 'node:child_process'
import { dirname } from 'node:path'
import type { Test } from 'tap'
import { type UserMachine, userId } from '../../host/user-machine.ts'
import { Probes, writeWorkload } from './probes.ts'
import { checkTable } from './table.ts'

export async function checkInjectedFaults(
  t: Test,
  { home, sh }: UserMachine,
  isRootless: boolean,
): Promise<void> {
  const skedia = (args: string) => sh(`${isRootless ? '' : 'sudo-'}skedia ${args}`)
  const [shared, nodePath] = [`${home}/shared`, `${dirname(home)}/bin/node`]
  const clusterDir = `${home}/.local/state/skedia/skedia`
  await sh('mkdir shared')
  await writeWorkload(shared, nodePath)
  await skedia('up --detach --machines 3 --runtime runc --timeout 170')
  await sh('kubectl create --validate=false -f shared/workload.json')
  for (const name of ['host', 'bridge']) {
    const user = [`--reuid=${userId}`, '--regid=skedia-test', '--clear-groups', '--pdeathsig=KILL']
    const enter = name === 'bridge' && isRootless ? [`${clusterDir}/run/enter`] : []
    const agent = spawn('setpriv', [...user, ...enter, nodePath, `${shared}/agent.mjs`, shared, name], {
      cwd: '/',
    })
    t.teardown(() => agent.kill('SIGKILL'))
  }
  const probes = new Probes({ shared, clusterDir, apiserver: 'https://127.0.0.1:6444' })
  t.teardown(() => probes.close())
  await checkTable(t, probes, 'injected', async (fault) => {
    await skedia(`${fault} --no-measure`)
    return () => skedia('heal all --timeout 120')
  })
  if (!isRootless) return
  const purge = `exec 3<'${clusterDir}/logs/supervisor.log'; cat <&3 >/dev/null; skedia down --purge >&2; cat <&3`
  t.notMatch(await sh(purge), /exited|cannot/, 'a purge gives the supervisor nothing to complain about')
}
