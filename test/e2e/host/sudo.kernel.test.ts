/** `sudo skedia up` behind a firewall, a stub resolver and a proxy. */
import { execSync } from 'node:child_process'
import t from 'tap'
import { enterUserMachine } from './user-machine.ts'
import { checkHost, checkWorkload, upFlags } from './workload.ts'

const machine = await enterUserMachine(t)
const { home, sh, until } = machine
const limits = { timeout: 300_000 }
t.setTimeout(limits.timeout)
const hostState = (): string =>
  execSync('iptables -S; nft list tables; cat /proc/sys/net/ipv4/ip_forward').toString()
const before = hostState()

await t.test('the user can use a cluster that was started with sudo', { ...limits }, async (t) => {
  const banner = await sh(`sudo-skedia up ${upFlags} --merge-kubeconfig`)
  t.ok(banner.includes(`export KUBECONFIG='${home}/.local/state/skedia/skedia/kubeconfig'`))
  t.match(await sh('skedia status'), /leader/)
  t.match(await sh('KUBECONFIG= kubectl get nodes'), /n2 +Ready/, 'the merged context')
  t.equal(await sh('find .local .kube ! -user skedia-test'), '', 'root owns nothing in the home directory')
  await t.rejects(sh('skedia down --purge'), /fix +sudo .*node .*skedia\.js down --purge --dir .*\/root\//)
  await t.rejects(sh('sudo-skedia down --dir .local/state/skedia/skedia'), /users other than root can write/)
})

await t.test('pulls and pod traffic pass the firewall', { ...limits }, (t) => checkWorkload(t, machine))

await t.test(
  "ports, a registry and a name connect the cluster with the user's machine",
  { ...limits },
  async (t) => {
    await checkHost(t, machine)
    t.match(await machine.until('busybox wget -qO- 127.0.0.1'), /pod server/, 'port 80')
  },
)

await t.test(
  'every added rule names the bridge, and returns after a firewall reload',
  { ...limits },
  async (t) => {
    const added = hostState()
      .split('\n')
      .filter((line) => line.startsWith('-') && !before.includes(line))
    t.equal(added.length, 4)
    for (const rule of added) t.match(rule, / -[io] sk[0-9a-f]{6}br /)
    execSync('iptables -F FORWARD')
    t.match(await until('kubectl exec client -- timeout 1 wget -qO- server'), /pod server/)
  },
)

await t.test('down restores the firewall, and purge removes the credentials', { ...limits }, async (t) => {
  await sh('skedia down')
  t.equal(hostState(), before)
  await sh('sudo-skedia down --purge')
  t.equal(await sh('ls .local/state/skedia'), '')
  t.notMatch(await sh('cat .kube/config'), /skedia/)
})
