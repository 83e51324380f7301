/**
 * Keeps Debian packages from starting their services while setup installs them (see invoke-rc.d(8)).
 *
 * The policy file is global, and a killed setup cannot remove it. It therefore denies only the installs that
 * carry setup's environment variable, so a leftover has no effect. The next run removes it.
 */
import { existsSync, lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs'

const systemPolicyPath = '/usr/sbin/policy-rc.d'
const policy = `#!/bin/sh
# Written by Skedia's tools/setup.mjs for its own apt-get call. Safe to delete.
[ -z "$SKEDIA_DENY_SERVICES" ] || exit 101
`

/** Calls `install` with the variables to pass to apt-get. An existing policy is left unchanged. */
export function withServicesDenied(install, path = systemPolicyPath) {
  if (!lstatSync(path, { throwIfNoEntry: false })) writeFileSync(path, policy, { mode: 0o755, flag: 'wx' })
  try {
    return install({ SKEDIA_DENY_SERVICES: '1' })
  } finally {
    removeServicePolicy(path)
  }
}

/** Removes the policy file if setup wrote it. */
export function removeServicePolicy(path = systemPolicyPath) {
  if (existsSync(path) && readFileSync(path, 'utf8') === policy) rmSync(path)
}
