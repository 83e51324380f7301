/** The acceptance test with the package managers other than npm. */
import t from 'tap'
import { skip } from '../../../lib/platform/testing/skip.ts'
import { hasKubectl } from '../user.ts'

for (const packageManager of ['yarn', 'pnpm']) {
  t.test(`with ${packageManager}`, { timeout: 900_000 }, async (t) => {
    if (process.getuid?.() !== 0 || !hasKubectl()) return skip(t, 'needs root and kubectl')
    await t.spawn(process.execPath, ['dist/test/e2e/acceptance/acceptance.kernel.test.js'], {
      env: { ...process.env, TAP_GREP: undefined, SKEDIA_TEST_PACKAGE_MANAGER: packageManager },
      timeout: 800_000,
    })
  })
}
