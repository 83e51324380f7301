import { spawnSync } from 'node:child_process'
import { chmodSync, cpSync } from 'node:fs'
import t from 'tap'
import { skip } from '../lib/platform/testing/skip.ts'

void t.test("the nested npm does not inherit the user's allow-scripts, which it would refuse", async (t) => {
  const root = t.testdir({
    'package-lock.json': '{"packages":{"node_modules/absent":{}}}',
    npm: '#!/bin/sh\necho "[$npm_config_allow_scripts] [$npm_config_offline]"; exit 1',
  })
  chmodSync(`${root}/npm`, 0o755)
  for (const name of ['setup', 'service-policy']) cpSync(`tools/${name}.mjs`, `${root}/tools/${name}.mjs`)
  cpSync('bin/node-version.js', `${root}/bin/node-version.js`)
  const env = { PATH: root, npm_config_allow_scripts: 'esbuild', npm_config_offline: 'true' }
  const { stderr } = spawnSync(process.execPath, [`${root}/tools/setup.mjs`], { env, encoding: 'utf8' })
  t.match(stderr, '[] [true]')
})

void t.test('a checkout with core.autocrlf has no carriage returns', async (t) => {
  const cwd = t.testdir({ 'a.js': 'one\ntwo\n' })
  const env = { PATH: process.env['PATH'] }
  const git = (...args: string[]) =>
    spawnSync('git', ['-c', 'core.autocrlf=true', ...args], { cwd, env, encoding: 'utf8' })
  if (git('init').status !== 0) return skip(t, 'needs git')
  cpSync('.gitattributes', `${cwd}/.gitattributes`)
  git('add', '.')
  t.equal(git('cat-file', '--filters', ':a.js').stdout, 'one\ntwo\n')
})
