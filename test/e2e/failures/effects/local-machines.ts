/** Injects the table's faults into three local machines, with the commands that a user would type. */
import { spawn, spawnSync } from 'node:child_process'
import { dirname } from 'node:path'
import type { Test } from 'tap'
import { readClusterFile } from '../../../../cluster/definition/cluster-file.ts'
import { connectControl } from '../../../../cluster/supervisor/control-client.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { createNodePlatform } from '../../../../lib/platform/node/platform.ts'
import { type UserMachine, userId } from '../../host/user-machine.ts'
import { Probes, writeWorkload } from './probes.ts'
import { checkTable } from './table.ts'

export async function checkInjectedFaults(
  t: Test,
  { home, sh }: UserMachine,
  isRootless: boolean,
): Promise<void> {
  const skedia = (args: string) => sh(`${isRootless ? '' : 'sudo-'}skedia ${args}`)
  const shared = `${home}/shared`
  const nodePath = `${dirname(home)}/bin/node`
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
  await checkDegradedLinks(t, probes, clusterDir)
  if (!isRootless) return
  const purge = `exec 3<'${clusterDir}/logs/supervisor.log'; cat <&3 >/dev/null; skedia down --purge >&2; cat <&3`
  t.notMatch(await sh(purge), /exited|cannot/, 'a purge gives the supervisor nothing to complain about')
}

/** Only schedules have these faults. The VM test measures `delay`, because not every kernel has netem. */
async function checkDegradedLinks(t: Test, probes: Probes, dir: string): Promise<void> {
  const platform = createNodePlatform({ component: 'test', logLevel: 'silent' })
  const cluster = defined(readClusterFile(platform.files, dir), 'the cluster')
  const control = defined(connectControl(platform, { cluster, dir }), 'its supervisor')
  t.teardown(() => control.close())
  if (spawnSync('unshare', '--net tc qdisc add dev lo root netem'.split(' ')).status !== 0) {
    const refusal = await control
      .begin([{ kind: 'delay', target: 'n3', delayMs: 100 }])
      .catch((error: unknown) => error)
    t.match(refusal, { code: 'E_USAGE', found: /sch_netem/ }, 'a delay is refused without netem')
  }
  for (const target of ['pod/default/target', 'node/n3', 'n3']) {
    const [begun] = await control.begin([{ kind: 'drop', target, percent: 30 }])
    const [far, near] = await Promise.all([
      probes.lossPercent('Pod to pod'),
      probes.lossPercent('Neighbour to pod'),
    ])
    // A round trip is lost with a chance of 51 %. The margin is five standard deviations.
    const isLossy = (percent: number) => Math.abs(percent - 51) < 12.5
    t.ok(isLossy(far), `a drop at ${target} loses ${far} % from another node`)
    t.ok(target.startsWith('pod/') ? isLossy(near) : near === 0, `and ${near} % within the node`)
    await control.end([defined(begun ?? undefined, 'the fault').fault.id])
  }
  t.equal(await probes.lossPercent('Pod to pod'), 0)
}
