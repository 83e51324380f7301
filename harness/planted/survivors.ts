/** Why a planted bug can outlast its time, by name. The evidence page shows the reason while the bug does. */
export const survivors: Readonly<Record<string, string>> = {}
