/**
 * Tests whether real containers can run, by trying each thing that they need in temporary network and mount
 * namespaces. It is not enough that the programs exist: a capability, a kernel module or a writable /proc/sys
 * may still be missing.
 */
import { CliError } from '../../lib/component/cli-error.ts'
import { findCniPlugin, hasProgram } from '../../lib/platform/host/programs.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { isInUserNamespace } from '../../lib/platform/host/user-namespace.ts'
import { type ToolCommand, runTool, tryTool } from './network-tools.ts'
import type { Shell } from './shell.ts'
import { type NamespacePlatform, runInUserNamespace } from './user-namespace.ts'

export interface TrialFailure {
  readonly reason: string
  readonly fix?: string | undefined
  /** The program to reinstall. */
  readonly program?: string | undefined
}

interface Step extends TrialFailure {
  readonly script: string
}

export const localDiskFix = 'export XDG_STATE_HOME=/a/directory/on/a/local/disk'
const refusal = /not permitted|permission denied|read-only file system/i

const natRules = `table ip trial {
  chain out { type nat hook output priority -100; ct state new tcp dport 1 dnat to 127.0.0.1; }
  chain post { type nat hook postrouting priority 100; masquerade; }
}`

/** The capabilities that the kubelet needs, with their numbers in linux/capability.h. */
const capabilities = {
  CHOWN: 0,
  DAC_OVERRIDE: 1,
  FOWNER: 3,
  KILL: 5,
  SETGID: 6,
  SETUID: 7,
  SETPCAP: 8,
  NET_BIND_SERVICE: 10,
  NET_ADMIN: 12,
  SYS_CHROOT: 18,
  SYS_ADMIN: 21,
  MKNOD: 27,
}

/** Commands that show that a program works, and change nothing. */
const probes = [
  ...['runc', 'nft', 'nsenter', 'mount', 'umount', 'tar'].map((name) => `${name} --version`),
  ...['cat', 'sha256sum', 'gzip'].map((name) => `${name} </dev/null`),
  'ip -V',
  'perl -Mstrict -MFcntl -e 1',
  'env',
  'mktemp -u /XXXXXX',
  'rm -f /proc/0',
  'sleep 0',
  'stat -f /proc',
  'sync -f /proc',
]
/** Further probes, which must run in a directory that contains `file`. */
const fileProbes = [
  'mkdir empty',
  'rmdir empty',
  'chmod 755 file',
  'chgrp -h 0 file',
  'ln -s file link',
  'mkfifo fifo',
]

/** Returns the first step that fails. It creates and removes a directory in `dir`. */
export async function tryContainers(
  shell: Shell,
  platform: NamespacePlatform,
  dir: string,
): Promise<TrialFailure | undefined> {
  const isRoot = shell.uid === 0
  const lacking = isRoot ? lackingCapabilities(platform) : []
  if (lacking.length > 0) return unprivileged(`root lacks ${lacking.join(', ')}`)
  const isNamespaced = !isRoot || isInUserNamespace(platform.files)
  const steps = [
    ...programSteps(shell, platform, dir),
    ...networkSteps(isRoot ? '' : 'sudo '),
    // A rootless cluster mounts a /run of its own.
    ...(isRoot
      ? [{ reason: 'cannot write to /run', script: 'test -w /run', fix: 'mount -o remount,rw /run' }]
      : []),
    ...containerSteps(dir, isNamespaced),
  ]
  const script = steps.map((step, index) => `echo ${index}\n{\n${step.script}\n} >/dev/null`).join('\n')
  // Ignore signals. If Ctrl-C made the trial fail, the cluster would be defined with simulated pods, and
  // would keep them.
  const command: ToolCommand = ['unshare', '--net', '--mount', 'sh', '-ec', `trap '' INT HUP TERM\n${script}`]
  try {
    const { code, stdout, stderr } = await (isRoot
      ? runTool(platform, command, { allowFailure: true })
      : runInUserNamespace(platform, command))
    if (code === 0) return undefined
    const step = steps[Number(/(\d+)\n$/.exec(stdout)?.[1])] ?? (await namespaceFailure(platform))
    const message = /level=error msg="(.*)"/.exec(stderr)?.[1] ?? stderr.trim().split('\n')[0]
    const reason = `${step.reason}${message ? ` (${message})` : ''}`
    const isRefused = isRoot && refusal.test(stderr) && step.fix !== localDiskFix && !step.program
    return isRefused ? unprivileged(reason) : { reason, fix: step.fix, program: step.program }
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const { found = '' } = error
    const program = refusal.test(found) ? undefined : /new[ug]idmap/.exec(found)?.[0]
    return { reason: `cannot create namespaces (${found})`, program }
  }
}

function lackingCapabilities({ files }: NamespacePlatform): readonly string[] {
  const path = '/proc/self/status'
  const mask = /^CapEff:\s*(\w+)$/m.exec(files.exists(path) ? files.readText(path) : '')?.[1]
  return Object.entries(capabilities)
    .filter(([, bit]) => mask !== undefined && ((BigInt(`0x${mask}`) >> BigInt(bit)) & 1n) === 0n)
    .map(([name]) => `CAP_${name}`)
}

function unprivileged(reason: string): TrialFailure {
  return { reason: `${reason}, as in a container without --privileged`, fix: 'docker run --privileged …' }
}

/** Explains why `unshare` could not create the namespaces of the trial. */
async function namespaceFailure(platform: NamespacePlatform): Promise<TrialFailure> {
  for (const program of ['unshare', 'nsenter'])
    if ((await tryTool(platform, [program, '--version'])) === undefined)
      return { reason: `${program} does not run`, program }
  return { reason: 'cannot create namespaces' }
}

function programSteps({ env, uid }: Shell, { files }: NamespacePlatform, dir: string): readonly Step[] {
  const runs = (script: string): Step => {
    const program = script.replace(/ .*/, '')
    return {
      reason: `${program} ${hasProgram(files, env, program) ? 'does not run' : 'missing'}`,
      script,
      program,
    }
  }
  return [
    ...[...probes, ...(uid === 0 ? [] : ['slirp4netns --version'])].map(runs),
    { ...runs('true'), script: 'env true' },
    ...['bridge', 'host-local'].map((name) => ({
      reason: `the CNI plugin ${name} does not run`,
      script: `CNI_COMMAND=VERSION ${quoted(findCniPlugin(files, env, name) ?? name)} </dev/null`,
      program: 'cni',
    })),
    {
      reason: `cannot write to ${dir}`,
      script: `scratch=$(mktemp -d ${quoted(dir)}/.trial.XXXXXX)
        trap 'cd /; umount -n "$scratch/root" "$scratch" 2>/dev/null || :; rm -rf -- "$scratch"' EXIT
        name=skedia-trial-\${scratch##*.}`,
      fix: localDiskFix,
    },
    // Some file systems have no owners, links or FIFOs, so the probes run on a tmpfs. If one fails even
    // there, its program is broken.
    {
      reason: 'cannot mount a tmpfs',
      script: 'mount -n -t tmpfs trial "$scratch"; cd "$scratch"; echo >file',
    },
    ...fileProbes.map(runs),
  ]
}

function networkSteps(sudo: string): readonly Step[] {
  return [
    {
      reason: 'cannot create a bridge',
      script: 'ip link add trial0 type bridge; ip link add trial1 type veth peer name trial2',
      fix: `${sudo}modprobe -a bridge veth`,
    },
    { reason: 'cannot enable IP forwarding', script: 'echo 1 >/proc/sys/net/ipv4/ip_forward' },
    {
      reason: 'cannot write nftables rules',
      script: `echo '${natRules}' | nft -f -`,
      fix: `${sudo}modprobe -a nft_chain_nat nft_ct nft_nat nft_masq`,
    },
  ]
}

function containerSteps(dir: string, isNamespaced: boolean): readonly Step[] {
  const cgroup: Step = {
    reason: 'cannot create a cgroup',
    script: `root=/sys/fs/cgroup; [ -e $root/cgroup.controllers ] || root=$root/cpu
      mkdir $root/$name; rmdir $root/$name; group=/$name`,
  }
  const config = JSON.stringify({
    ociVersion: '1.0.2',
    root: { path: 'root' },
    process: { args: ['/file'], cwd: '/', user: { uid: 0, gid: 0 }, capabilities: {} },
    mounts: Object.entries({ '/proc': 'proc', '/dev': 'tmpfs' }).map(([destination, type]) => ({
      destination,
      type,
      source: type,
    })),
    linux: { cgroupsPath: '%s', namespaces: ['mount', 'pid', 'ipc', 'uts'].map((type) => ({ type })) },
  })
  return [
    { reason: 'cannot give files to other users', script: 'chgrp 1 file' },
    // In a user namespace, the kubelet can do without cgroups.
    ...(isNamespaced ? [] : [cgroup]),
    {
      reason: `cannot mount the writable layer of a container in ${dir}`,
      script: `cd /; umount -n "$scratch"; cd "$scratch"; mkdir lower upper work root
        echo >lower/file; chmod 755 lower/file
        LIBMOUNT_FORCE_MOUNT2=always mount -n -t overlay trial root \\
          -o lowerdir=lower,upperdir=upper,workdir=work${isNamespaced ? ',userxattr' : ''}; : >root/new`,
      fix: localDiskFix,
    },
    {
      reason: 'runc cannot start a container',
      // The trial has no image, so the container's command is an empty file. By the time the kernel refuses
      // to execute that file, runc has done all its work. Inside another container with cgroup v2, runc must
      // stay out of the cgroups: it would enable controllers before the kubelet has moved the root cgroup's
      // processes.
      script: `if [ -w /sys/fs/cgroup/cgroup.type ]; then
          mount -n -o remount,bind,ro /sys/fs/cgroup; group=; set -- --rootless=true
        fi
        printf '${config}' "${isNamespaced ? '' : '$group'}" >config.json
        output=$(runc --root "$scratch/state" "$@" run $name 2>&1 </dev/null) || :
        case $output in *'xec format error'*) ;; *) echo "$output" >&2; exit 1 ;; esac`,
    },
  ]
}
