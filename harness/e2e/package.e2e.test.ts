/** The package as its users get it: packed, installed in an empty folder without scripts, and brought up from there. */
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import t from 'tap'
import { E2eCluster, testTimeoutMs } from './cluster.ts'

t.setTimeout(testTimeoutMs)

/** Ours and what it needs at run time, unpacked, stay far below what other tools of the kind download. */
const tarballBytesMax = 3_000_000

void t.test('a packed Skedia comes up from an empty folder', async (t) => {
  const folder = mkdtempSync(`${tmpdir()}/skedia-package-`)
  const cluster = new E2eCluster('package', 28_900)
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  t.teardown(() => cluster.purge())
  const must = async (command: string, ...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await cluster.run(command, args)
    if (code !== 0) throw new Error(`${command} ${args.join(' ')}: exit ${code}\n${stdout}${stderr}`)
    return stdout
  }
  const name = (
    await must('npm', 'pack', '--silent', '--ignore-scripts', '--pack-destination', folder)
  ).trim()
  const { size } = statSync(`${folder}/${name}`)
  t.ok(size < tarballBytesMax, `the tarball has ${Math.round(size / 1000)} kB`)
  writeFileSync(`${folder}/package.json`, '{"private":true}')
  await must(
    'npm',
    'install',
    '--prefix',
    folder,
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    `${folder}/${name}`,
  )
  const skedia = `${folder}/node_modules/.bin/skedia`
  const where = ['--name', cluster.name, '--dir', cluster.dir]
  await must(
    skedia,
    'up',
    '--detach',
    '--members',
    '1',
    '--apiservers',
    '1',
    '--runtime',
    'fake',
    '--base-port',
    '28900',
    ...where,
  )
  t.match(await must(skedia, 'status', ...where), /m1 leads/)
  await must(skedia, 'down', '--purge', ...where)
})
