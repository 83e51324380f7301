/** The acceptance test on every supported Node version and package manager. */
import { execFileSync, spawnSync } from 'node:child_process'
import t from 'tap'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { hasKubectl } from '../user.ts'

const matrix = [
  [20, 'yarn'],
  [22, 'pnpm'],
  [24, 'npm'],
  [26, 'npm'],
] as const

/** Returns the path of the binary. It comes from conda-forge if micromamba is installed, or else from npm. */
function installNode(major: number, directory: string): string {
  if (process.versions.node.startsWith(`${major}.`)) return process.execPath
  if (spawnSync('micromamba', ['--version']).status === 0) {
    execFileSync('micromamba', [
      'create',
      '-qy',
      '-p',
      `${directory}/node`,
      '-c',
      'conda-forge',
      `nodejs=${major}`,
    ])
    return `${directory}/node/bin/node`
  }
  const name = `node-linux-${process.arch}`
  execFileSync('npm', [
    'install',
    '--prefix',
    directory,
    '--ignore-scripts',
    '--no-audit',
    `${name}@${major}`,
  ])
  return `${directory}/node_modules/${name}/bin/node`
}

for (const [major, packageManager] of matrix) {
  t.test(`Node ${major} with ${packageManager}`, { timeout: 900_000 }, async (t) => {
    if (process.getuid?.() !== 0 || !hasKubectl()) return skip(t, 'needs root and kubectl')
    await t.spawn(installNode(major, t.testdir()), ['dist/test/e2e/acceptance/acceptance.kernel.test.js'], {
      env: { ...process.env, TAP_GREP: undefined, SKEDIA_TEST_PACKAGE_MANAGER: packageManager },
      timeout: 800_000,
    })
  })
}
