/**
 * The source of the table's expected values: three joined machines, whose packets are dropped at the far end
 * of the cable. It uses nothing of Skedia's fault injection.
 */
import t from 'tap'
import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { skipFile } from '../../../../lib/platform/testing/skip.ts'
import { E2eLan, type E2eMachine } from '../../machines.ts'
import { Probes, writeWorkload } from './probes.ts'
import { checkTable, type FaultName } from './table.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')

const timeout = 600_000
const lan = new E2eLan()
const shared = mkdtempSync(`${tmpdir()}/skedia-effects-`)
t.setTimeout(timeout)
t.teardown(() => lan.close().finally(() => rmSync(shared, { recursive: true })))

await t.test('real faults do the harm that the manual lists', { timeout }, async (t) => {
  const first = await lan.addMachine()
  const second = await lan.addMachine()
  const third = await lan.addMachine()
  await first.up('--advertise-address', first.address, '--runtime', 'runc')
  for (const machine of [second, third]) await machine.join(first, 'control-plane')
  await writeWorkload(shared, process.execPath)
  kubectl(first, 'create', '--validate=false', '-f', `${shared}/workload.json`)
  for (const name of ['host', 'bridge']) {
    const agent = spawn('nsenter', [
      `--net=/run/netns/${first.namespace}`,
      process.execPath,
      `${shared}/agent.mjs`,
      shared,
      name,
    ])
    t.teardown(() => agent.kill('SIGKILL'))
  }
  const probes = new Probes({ shared, clusterDir: first.dir, apiserver: `https://${first.address}:6444` })
  t.teardown(() => probes.close())
  const faults = realFaults(first, second, third)
  await checkTable(t, probes, 'real', async (fault) => {
    const ends = faults[fault]()
    return async () => {
      for (const end of ends) await end()
    }
  })
})

type End = () => unknown

function realFaults(
  first: E2eMachine,
  second: E2eMachine,
  third: E2eMachine,
): Readonly<Record<FaultName, () => readonly End[]>> {
  const field = (object: string, path: string) => kubectl(first, 'get', object, '-o', `jsonpath=${path}`)
  const containerOf = (pod: string) =>
    field(`pod/${pod}`, '{.status.containerStatuses[0].containerID}').replace(/.*\//, '')
  const addressOf = (pod: string) => field(`pod/${pod}`, '{.status.podIP}')
  const rangesOf = (node: string) => field(`node/${node}`, '{.status.addresses[0].address},{.spec.podCIDR}')
  const inNode = (machine: E2eMachine) =>
    `/run/netns/sk-${machine.file.id}-n${[first, second, third].indexOf(machine) + 1}`
  const inTarget = () => `/proc/${JSON.parse(run('runc', 'state', containerOf('target'))).pid}/ns/net`
  const unplug = (): End => {
    third.setConnected(false)
    return () => third.setConnected(true)
  }
  return {
    'cut pod/target': () => [
      dropArrivals(inTarget(), ['0.0.0.0/0']),
      dropArrivals(inNode(third), [addressOf('target')]),
    ],
    'cut pod/target --from rest': () => [
      dropArrivals(inTarget(), ['client', 'spare', 'neighbour'].map(addressOf)),
    ],
    'pause pod/target': () => [freeze(containerOf('target'))],
    'kill pod/target': () => {
      run('runc', 'kill', containerOf('target'), 'KILL')
      kubectl(first, 'wait', 'pod/target', '--for=jsonpath={.status.containerStatuses[0].restartCount}=1')
      return []
    },
    'cut node/n3 --from rest': () => [
      dropArrivals(inNode(third), ['n1', 'n2'].map(rangesOf)),
      ...[first, second].map((machine) => dropArrivals(inNode(machine), [rangesOf('n3')])),
    ],
    'cut n3 --from rest': () => [unplug()],
    'cut n3': () => [unplug()],
    'pause n3': () => {
      const ends = [...['target', 'neighbour'].map(containerOf).map(freeze), unplug()]
      third.killEverything('SIGSTOP')
      return [...ends, () => third.killEverything('SIGCONT')]
    },
    'kill n3 --power-off': () => {
      const containers = ['target', 'neighbour'].map(containerOf)
      third.powerOff()
      for (const id of containers) run('runc', 'kill', id, 'KILL')
      return [() => third.setConnected(true), () => third.up()]
    },
  }
}

function dropArrivals(namespace: string, sources: readonly string[]): End {
  const nft = (script: string) => run('nsenter', `--net=${namespace}`, 'nft', script)
  nft(
    `table ip cable { chain arrivals { type filter hook prerouting priority raw; ip saddr { ${sources.join()} } drop; }; }`,
  )
  return () => nft('delete table ip cable')
}

function freeze(container: string): End {
  run('runc', 'pause', container)
  return () => run('runc', 'resume', container)
}

function kubectl({ kubeconfig, endpoint }: E2eMachine, ...args: readonly string[]): string {
  return run('kubectl', `--kubeconfig=${kubeconfig}`, `--server=${endpoint}`, ...args)
}

function run(command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { encoding: 'utf8', stdio: 'pipe' })
}
