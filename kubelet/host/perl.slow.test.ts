import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import t from 'tap'
import { skipFile } from '../../lib/platform/testing/skip.ts'

if (spawnSync('perl', ['-v']).error) skipFile(t, 'needs perl')

t.test('every Perl program compiles under strict, without a warning', async (t) => {
  const paths = ['kubelet', 'lib/platform'].flatMap((module) =>
    readdirSync(module, { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.pl'))
      .map((path) => `${module}/${path}`),
  )
  t.ok(paths.includes('kubelet/runtime/oci/shim.pl'))
  for (const path of paths) {
    const { stderr } = spawnSync('env', ['LC_ALL=C', 'perl', '-Mstrict', '-wc', path], { encoding: 'utf8' })
    t.equal(stderr, `${path} syntax OK\n`)
  }
})
