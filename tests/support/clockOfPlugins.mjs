// Moves the clock of the process in which Pulumi's plugins run, by CLOCK_OF_PLUGINS seconds.
const { CLOCK_OF_PLUGINS: shift } = process.env;
if (shift && process.argv[1]?.endsWith("/plugins/main.ts")) {
  const RealDate = Date;
  const now = () => RealDate.now() + Number(shift) * 1000;
  globalThis.Date = class extends RealDate {
    constructor(...given) {
      super(...(given.length === 0 ? [now()] : given));
    }
    static now = now;
  };
}
