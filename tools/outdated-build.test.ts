import { spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import '../lib/platform/testing/show-warnings.ts'

t.test('the command and the library say when a source is newer than their build', async (t) => {
  const { versionOf } = await import(pathToFileURL('bin/outdated-build.js').href)
  const recorded = JSON.parse(readFileSync('dist/.bundle.json', 'utf8'))
  t.equal(recorded['raft/replication.ts'], versionOf('raft/replication.ts'), 'the build records its sources')

  const root = t.testdir({ 'a.ts': '' })
  for (const path of ['bin', 'package.json', 'dist/bundle'])
    cpSync(path, `${root}/${path}`, { recursive: true, filter: (name) => !/\.(cache|map)$/.test(name) })
  symlinkSync(resolve('node_modules'), `${root}/node_modules`)
  mkdirSync(`${root}/tools`)
  writeFileSync(`${root}/dist/.bundle.json`, JSON.stringify({ 'a.ts': versionOf(`${root}/a.ts`) }))
  const node = (...args: string[]) => spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
  const warned = {
    status: 0,
    stderr: /outdated build of Skedia, without your change to a\.ts; run "npm run build"/,
  }

  t.equal(node('bin/skedia.js', 'version').stderr, '')
  appendFileSync(`${root}/a.ts`, '\n')
  t.match(node('bin/skedia.js', 'version'), warned)
  t.match(node('bin/testing.cjs'), warned)
  t.match(
    node('bin/skedia.js', 'replay', 'absent').stderr,
    /E_USAGE.*\n.*outdated build.*\n$/,
    'also after a verdict',
  )
  rmSync(`${root}/a.ts`)
  t.match(node('bin/skedia.js', 'version'), warned)
  rmSync(`${root}/tools`, { recursive: true })
  t.equal(node('bin/skedia.js', 'version').stderr, '', 'an installed package has no sources')
})
