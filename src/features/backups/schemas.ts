import { isAbsolute } from "node:path";
import * as v from "valibot";

export const folderSchema = v.pipe(
  v.string("is not text"),
  v.check((folder) => isAbsolute(folder) && !/[:\n]/.test(folder), "is not an absolute path"),
  v.description("an absolute path on the Docker host: /srv/backups"),
);

const weekdays = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
export const scheduleSchema = v.pipe(
  v.string("is not text"),
  v.regex(new RegExp(`^(?:(?:${weekdays.join("|")}) )?(?:[01]\\d|2[0-3]):[0-5]\\d$`), "is not a time"),
  v.description('a time in UTC, daily or on one weekday: "02:00", sunday 02:00'),
);

export const hostSchema = v.pipe(v.string("is not text"), v.description("the name of one of `hosts`"));
