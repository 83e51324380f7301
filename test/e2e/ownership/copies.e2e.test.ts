/** Commands on a copy, a link or a moved directory act on that directory's own processes and files only. */
import {
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import t from 'tap'
import { testTimeoutMs } from '../cluster.ts'
import { checkCommands, checkCopies, copyScripts, observeBystander } from './bystanders.ts'
import { freezeAndKill, pidsOf, processes, sh, processStateOf, waitUntil, Workspace } from './workspace.ts'

const workspace = new Workspace()
const original = `${workspace.root}/original`
const copy = `${workspace.root}/second`
const options = { timeout: testTimeoutMs }

t.setTimeout(3 * testTimeoutMs)
t.afterEach(() => workspace.purgeAll())
t.teardown(() => workspace.close())

const up = (dir: string, ...flags: readonly string[]) =>
  workspace.mustSkedia(dir, 'up', '--detach', '--minimal', '--nodes=0', '--runtime=fake', ...flags)
const copyOriginal = () => sh(copyScripts['an unpacked archive'], original, copy)

void t.test('no command on a copy changes the original, running or dead', { ...options }, async (t) => {
  await up(original)
  const pids = pidsOf(original)
  const bystander = { dir: original, pids }
  await checkCopies(t, workspace, bystander)

  copyOriginal()
  const before = observeBystander(workspace, bystander)
  const { stderr } = await workspace.skedia(copy, 'up', '--detach')
  t.match(stderr, `copy of ${original}`)
  t.match(stderr, 'E_ALREADY_RUNNING')
  t.match((await workspace.mustSkedia(copy, 'down')).stderr, `${original}, and were left running`)
  t.same(observeBystander(workspace, bystander), before)

  // Releases up to 0.9.0 did not record the directory from which they ran.
  rmSync(`${copy}/run/home.json`, { force: true })
  await checkCommands(t, workspace, bystander, { dir: copy, kind: 'a copy from an earlier release' })

  await freezeAndKill(pids, pids.slice(0, 2))
  await checkCopies(t, workspace, bystander)
  await workspace.mustSkedia(original, 'down')
  t.same(new Set(pids.map(processStateOf)), new Set(['gone']), 'the original still ends its own orphans')
})

void t.test(
  'a copy and its original run side by side, and each is deleted alone',
  { ...options },
  async (t) => {
    const backups = `${workspace.root}/backups`
    await up(original, '--backup-every=1h', '--backup-keep=1', `--backup-dir=${backups}`)
    const backupNames = () => readdirSync(backups).filter((name) => name.endsWith('.tar'))
    await waitUntil('the original has a backup', () => existsSync(backups) && backupNames().length === 1)
    const [first] = backupNames()
    await workspace.mustSkedia(original, 'down')
    copyOriginal()
    await up(original)
    const done = `${workspace.root}/hook`
    await up(copy, '--backup-every=1s', `--backup-hook=touch ${done}`)
    await waitUntil('the copy has a backup', () => existsSync(done))
    t.ok(existsSync(`${backups}/${first}`), "the copy's retention spares the backup of the original")
    t.same(workspace.listed(), [original, copy])
    await checkCommands(
      t,
      workspace,
      { dir: copy, pids: pidsOf(copy) },
      { dir: original, kind: 'the original' },
    )
  },
)

void t.test('a link and a renamed directory are the cluster itself', { ...options }, async (t) => {
  await up(original)
  let pids = pidsOf(original)
  symlinkSync(original, `${workspace.root}/link`)
  await workspace.mustSkedia(`${workspace.root}/link`, 'down')
  t.same(new Set(pids.map(processStateOf)), new Set(['gone']))

  await up(original)
  pids = pidsOf(original)
  await freezeAndKill(pids, pids.slice(0, 2))
  const moved = `${workspace.root}/moved`
  renameSync(original, moved)
  await checkCopies(t, workspace, { dir: moved, pids })
  // Empty the record, so that only their labels identify the processes.
  writeFileSync(`${moved}/run/processes.json`, '[]')
  await workspace.mustSkedia(moved, 'down', '--purge')
  t.same(new Set(pids.map(processStateOf)), new Set(['gone']))
  t.same(workspace.listed(), [])
})

void t.test('a copy does not take the systemd unit of its original', { ...options }, async (t) => {
  const units = `${workspace.root}/units`
  const install = (dir: string) => workspace.skedia(dir, 'service', 'install', `--unit-dir=${units}`)
  const readUnit = () => readFileSync(`${units}/${readdirSync(units).join()}`, 'utf8')
  await up(original)
  await workspace.mustSkedia(original, 'down')
  symlinkSync(original, `${workspace.root}/alias`)
  t.match(await install(`${workspace.root}/alias`), { code: 0 })
  t.match(await install(original), { code: 0 }, 'a link is the cluster itself')
  const unit = readUnit()
  copyOriginal()
  const refusal = { stderr: `it starts ${original}, another copy of this cluster, and was left as it is` }
  t.match(await install(copy), refusal)
  await up(copy)
  t.match(await install(copy), refusal, 'also once the copy has run')
  t.equal(readUnit(), unit)
  await workspace.mustSkedia(original, 'down', '--purge')
  t.match(await install(copy), { code: 0 })
  t.match(readUnit(), `--dir ${copy}\n`)
})

void t.test(
  'a second down waits for a watchdog that has become the supervisor',
  { ...options },
  async (t) => {
    await up(original)
    const [supervisor = 0, watchdog = 0] = pidsOf(original)
    processes.kill(supervisor, 'SIGKILL')
    await waitUntil('the watchdog takes over', () => pidsOf(original)[0] === watchdog)
    // This is the state of a supervisor that waits for its pods: it has the lock, and no control file.
    rmSync(`${original}/run/supervisor.json`)
    await freezeAndKill([watchdog], [])
    const second = workspace.mustSkedia(original, 'down')
    await waitUntil('down has signalled the supervisor', () => processStateOf(watchdog) !== 'frozen')
    t.equal(processStateOf(watchdog), 'running')
    processes.kill(watchdog, 'SIGTERM')
    await second
    t.equal(processStateOf(watchdog), 'gone')
    t.match(sh('tail -n 1 "$1"/logs/supervisor.log', original), '"type":"stopped"')
  },
)
