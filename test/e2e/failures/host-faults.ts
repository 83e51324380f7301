/**
 * The faults of machines and pods, as real containers experience them. The pods a and b are on n1, and c is
 * on n2. Each keeps dialling the others' Services and the API, and writes the outcomes to a directory of the
 * host.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Test } from 'tap'
import { isDefined } from '../../../lib/platform/narrowing.ts'
import type { UserMachine } from '../host/user-machine.ts'

const nodes = { a: 'n1', b: 'n1', c: 'n2' }
const links = ['a>b', 'a>c', 'a>api', 'b>a', 'b>c', 'c>a', 'c>b', 'c>api']
const acrossN2 = ['a>c', 'b>c', 'c>a', 'c>b']
const limits = { timeout: 300_000 }

/** `skedia` is the command, with or without sudo. With `isIpv6`, the pods dial each other over IPv6. */
export async function checkHostFaults(
  t: Test,
  machine: UserMachine,
  skedia: string,
  { isIpv6 = false } = {},
): Promise<void> {
  const site = new Site(machine, skedia)
  writeFileSync(`${machine.home}/pods.json`, JSON.stringify(manifest(`${machine.home}/out`, isIpv6)))
  await site.run(`up --detach --machines 3${isIpv6 ? ' --ip-family dual' : ''}`)
  await machine.sh('mkdir -m 777 out; kubectl create --validate=false -f pods.json')
  await site.untilSilent([])
  await t.test('a pod is cut off, partitioned, frozen and killed', { ...limits }, (t) => checkPods(t, site))
  await t.test('nodes are partitioned, with or without the API', { ...limits }, (t) =>
    checkPartitions(t, site),
  )
  await t.test('a machine is cut off, frozen and powered off', { ...limits }, (t) => checkMachine(t, site))
  await t.test('faults can be undone after the supervisor was killed', { ...limits }, (t) =>
    checkRecovery(t, site),
  )
}

async function checkPods(t: Test, site: Site): Promise<void> {
  await site.untilGrows('stream')
  await site.run('cut pod/a')
  await site.untilSilent(links.filter((link) => /\ba\b/.test(link)))
  t.equal(await site.growthOf('stream'), 0, 'an open connection stalls')
  t.match(await site.run('status || true'), /pod\/default\/a is cut off\n.*skedia\S* heal pod\/default\/a/)
  await site.run('cut pod/b --from rest')
  await site.run('heal pod/default/a')
  await site.untilSilent(['a>b', 'b>a', 'b>c', 'c>b'])
  await site.untilGrows('stream')
  await site.run('heal pod/b')

  await t.rejects(site.run('pause pod/a pod/absent'), /no node on this host runs such a pod/)
  await site.run('pause pod/c')
  t.equal(await site.growthOf('c>api'), 0, 'c is frozen, and a is not')
  await t.rejects(site.machine.sh('kubectl exec c -- true'), /cannot exec in a paused container/)
  await site.run('resume pod/c')
  await site.machine.sh('kubectl exec c -- true')
  await site.run('pause pod/b')
  await site.run('kill pod/b')
  await site.machine.until(`kubectl get pod b -o yaml | grep 'exitCode: 137'`)
  await site.untilSilent([])
  await site.machine.until(`${site.skedia} status -o json | grep '"faults": *\\[\\]'`)
}

async function checkPartitions(t: Test, site: Site): Promise<void> {
  for (const [groups, api] of [
    ['node/n2 --from rest', []],
    ['node/n2 --from rest,api', ['c>api']],
    ['n1 --from rest', ['a>api']],
  ] as const) {
    const printed = await site.run(`cut ${groups} --no-measure`)
    await site.untilSilent([...acrossN2, ...api])
    t.match(await site.run(`${/skedia\S* (heal .*)/.exec(printed)?.[1]} --timeout 60`), '✓', groups)
  }
}

async function checkMachine(t: Test, site: Site): Promise<void> {
  const { sh, until } = site.machine
  await site.run('cut n2 --no-measure')
  await site.untilSilent([...acrossN2, 'c>api'])
  await site.run('pause n2 --no-measure')
  t.equal(await site.growthOf('c>api'), 0)
  await site.run('heal n2 --timeout 60')
  await site.untilSilent([])

  await until('kubectl exec a -- touch /dev/shm/mark')
  const getFromC = 'busybox wget -qO- 127.0.0.1:30002'
  await until(getFromC)
  const printed = await site.run('kill m1 --power-off')
  t.comment(printed)
  for (const line of [/n1 lost power/, /m[23] .*leads term/, /c[23] .*leads/, /s[23] .*leads/, / 0 lost/])
    t.match(printed, line)
  t.match(printed, '2 pods move in about 350 s')
  t.match(await sh(getFromC), 'pod c', 'a published port leaves the dead node')
  await site.untilSilent(['c>a', 'c>b'], ['c>a', 'c>b', 'c>api'])
  await t.rejects(sh('timeout 1 busybox wget -qO- 127.0.0.1:6444'), /exit 124/, 'a1 does not refuse')
  await site.run('start leader --timeout 60')
  await site.untilSilent([])
  t.equal(await until('kubectl exec a -- ls /dev/shm'), '\n', 'memory volumes are empty')
}

async function checkRecovery(t: Test, site: Site): Promise<void> {
  const { sh, until } = site.machine
  const { dir } = JSON.parse(await site.run('status -o json || true'))
  const read = (name: string) => readFileSync(`${dir}/run/${name}.json`, 'utf8')
  const pidsIn = (name: string) => Array.from(read(name).matchAll(/"pid": ?(\d+)/g), ([, pid]) => Number(pid))
  const inject = () => sh(`${site.skedia} pause pod/b; ${site.skedia} cut node/n2 --no-measure`)
  await inject()
  for (const pid of pidsIn('supervisor')) process.kill(pid, 'SIGKILL')
  await until(`${site.skedia} status | grep 'node/n2 is cut off'`)
  t.equal(await site.growthOf('b>a'), 0, 'the successor keeps the faults')
  await site.run('heal all --timeout 60')
  await site.untilSilent([])

  await inject()
  for (const pid of [...pidsIn('processes').slice(0, 1), ...pidsIn('supervisor')])
    process.kill(pid, 'SIGKILL')
  t.match(await site.run('heal all'), 'undid the faults that a killed supervisor left')
  await site.untilSilent([], acrossN2)
}

class Site {
  readonly machine: UserMachine
  readonly skedia: string

  constructor(machine: UserMachine, skedia: string) {
    this.machine = machine
    this.skedia = skedia
  }

  run(args: string): Promise<string> {
    return this.machine.sh(`${this.skedia} ${args}`)
  }

  /**
   * Waits until two new attempts in a row have timed out on each of the `silent` links, and have succeeded on
   * all other links.
   */
  async untilSilent(silent: readonly string[], among: readonly string[] = links): Promise<void> {
    const sizes = new Map(among.map((link) => [link, this.#sizeOf(link)]))
    await this.#until(() =>
      among
        .map((link) => {
          const text = this.#sizeOf(link) > 0 ? readFileSync(this.#pathOf(link), 'utf8') : ''
          const last = text.slice(sizes.get(link)).split('\n').slice(-3, -1).join()
          return (silent.includes(link) ? /timed out.*timed out/ : /^ok,ok$/).test(last)
            ? undefined
            : `${link}: ${last}`
        })
        .filter(isDefined),
    )
  }

  untilGrows(name: string, bytes = 1): Promise<void> {
    const before = this.#sizeOf(name)
    return this.#until(() => (this.#sizeOf(name) >= before + bytes ? [] : [`${name} does not grow`]))
  }

  /** How much a file grows while the pod a makes several attempts. */
  async growthOf(name: string): Promise<number> {
    const before = this.#sizeOf(name)
    await this.untilGrows('a>api', 20)
    return this.#sizeOf(name) - before
  }

  async #until(findProblems: () => readonly string[]): Promise<void> {
    for (const endMs = performance.now() + 60_000; findProblems().length > 0; await sleep(100))
      if (performance.now() > endMs) throw new Error(`timed out: ${findProblems().join('; ')}`)
  }

  #sizeOf(name: string): number {
    return statSync(this.#pathOf(name), { throwIfNoEntry: false })?.size ?? 0
  }

  #pathOf(name: string): string {
    return `${this.machine.home}/out/${name}`
  }
}

function manifest(path: string, isIpv6: boolean) {
  const prefixes = isIpv6 ? ['10.96.0.', 'fd00:10:96::'] : ['10.96.0.']
  const addressesOf = (name: string) =>
    prefixes.map((prefix) => `${prefix}${100 + Object.keys(nodes).indexOf(name)}`)
  const addressOf = (name: string) => addressesOf(name).at(-1)
  const dial = (link: string) => {
    const to = link.endsWith('api') ? '10.96.0.1 443' : `${addressOf(link.slice(2))} 8080`
    return `while sleep .3; do nc -w 1 ${to} -e true && echo ok; done >>'/out/${link}' 2>&1`
  }
  // The listener accepts once, so the stream can resume only on the same connection.
  const streams: Readonly<Record<string, string>> = {
    // A connection that begins before the Service has its rules would hang for two minutes.
    a: `while sleep 1; do nc -w 1 ${addressOf('c')} 8080 -e true || continue
      while sleep .1; do echo || exit; done | nc ${addressOf('c')} 9000; done`,
    c: 'sleep 9999 | nc -l -p 9000 >>/out/stream',
  }
  const items = Object.entries(nodes).flatMap(([name, nodeName], at) => {
    const metadata = { name, labels: { name } }
    const jobs = [links.filter((link) => link.startsWith(name)).map(dial), streams[name] ?? [], 'exec web']
    const command = ['sh', '-c', jobs.flat().join(' & ')]
    const containers = [
      { name, image: 'skedia.local/web:1', command, volumeMounts: [{ name, mountPath: '/out' }] },
    ]
    const ports = [
      { name: 'web', port: 8080, nodePort: 30_000 + at },
      { name: 'stream', port: 9000 },
    ]
    const service = {
      type: 'NodePort',
      ipFamilyPolicy: 'PreferDualStack',
      clusterIP: addressesOf(name)[0],
      clusterIPs: addressesOf(name),
      selector: { name },
      ports,
    }
    return [
      { apiVersion: 'v1', kind: 'Service', metadata, spec: service },
      {
        apiVersion: 'v1',
        kind: 'Pod',
        metadata,
        spec: { nodeName, containers, volumes: [{ name, hostPath: { path } }] },
      },
    ]
  })
  return { apiVersion: 'v1', kind: 'List', items }
}
