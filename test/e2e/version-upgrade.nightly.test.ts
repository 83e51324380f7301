/**
 * A cluster of two machines that release 0.3.0 started is upgraded, and then raised to the latest Kubernetes.
 */
import t from 'tap'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { nodes } from '../../lib/api/core/node.ts'
import { gitVersionOf, latestVersion } from '../../lib/api/features.ts'
import { skip } from '../../lib/platform/testing/skip.ts'
import { testTimeoutMs } from './cluster.ts'
import { buildRelease, release030 } from './earlier-release.ts'
import { E2eLan, type E2eMachine, serveFrom } from './machines.ts'
import { RealSite } from './real-site.ts'
import { responsesOf, runningContainerIds } from './user.ts'
import { WriteLoad } from './write-load.ts'

const lan = new E2eLan()
const load = new WriteLoad()
const scratch = mkdtempSync(`${tmpdir()}/skedia-version-`)

t.setTimeout(4 * testTimeoutMs)
t.teardown(async () => {
  await load.stop()
  await lan.close()
  rmSync(scratch, { recursive: true })
})

void t.test(
  'a cluster keeps its Kubernetes version until it is raised, and no pod restarts',
  { timeout: 3 * testTimeoutMs },
  async (t) => {
    if (process.getuid?.() !== 0) return skip(t, 'needs root')
    const old = buildRelease(release030, `${scratch}/old`)
    if (old === undefined) return skip(t, 'needs the git history')
    const runOld = async (machine: E2eMachine, ...args: readonly string[]) => {
      const { code, stdout, stderr } = await machine.run(process.execPath, [
        old,
        ...args,
        '--dir',
        machine.dir,
        '--name',
        machine.name,
      ])
      t.equal(code, 0, stderr)
      return stdout
    }
    const machines = [await lan.addMachine(), await lan.addMachine()] as const
    const [first, worker] = machines
    await runOld(first, 'up', '--detach', '--advertise-address', first.address)
    await runOld(worker, ...(await runOld(first, 'token')).trim().split(' ').slice(1), '--detach')
    const url = await serveFrom(first, 'n2')
    await first.waitFor('the Service', 60_000, () => responsesOf(first, url, 1))
    const containers = await runningContainerIds(worker)
    load.start(() => first.user.client)

    const site = new RealSite(() => new Map(machines.map((machine) => [machine.address, machine])))
    const upgradeTo = async (version: string, ...flags: readonly string[]) => {
      for (const machine of machines) await machine.mustSkedia('upgrade', ...flags)
      await site.settle()
      await first.waitFor(`kubelets of ${version}`, 60_000, async () =>
        (await first.user.client.resource(nodes).list()).items.every(
          ({ status }) => status.nodeInfo?.kubeletVersion === version,
        ),
      )
      t.same(await runningContainerIds(worker), containers, `no container was restarted for ${version}`)
      t.same(site.history, [], 'nothing needed a repair')
    }
    await upgradeTo(gitVersionOf('1.33'))
    await upgradeTo(gitVersionOf(latestVersion), '--kubernetes-version', latestVersion)
    t.match(await first.skedia('upgrade', '--kubernetes-version', '1.33'), {
      code: 64,
      stderr: /cannot lower/,
    })
    t.equal((await responsesOf(first, url, 3)).length, 3)
    await load.stop()
    t.same(await load.lost(first.user.client), [])
  },
)
