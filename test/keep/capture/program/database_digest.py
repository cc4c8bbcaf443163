"""The digest of a database's rows. As a program, prints it for each path on standard input, or the database's defect."""
import os
import sqlite3
import sys
import zlib


def row_checksum(key, body):
    return zlib.crc32(body, key)


def digest_of(rows):
    return f'{len(rows)} rows with checksum {sum(rows.values()):x}'


def read_rows(connection):
    if not connection.execute("select 1 from sqlite_master where name = 't'").fetchall():
        return {}
    return {key: row_checksum(key, body) for key, body in connection.execute('select id, body from t')}


def examine(path):
    connection = sqlite3.connect(path)
    try:
        connection.execute('pragma synchronous=off')
        (verdict,), *_ = connection.execute('pragma integrity_check').fetchall()
        return digest_of(read_rows(connection)) if verdict == 'ok' else f'a failed integrity check ({verdict})'
    except (sqlite3.Error, TypeError, UnicodeError, MemoryError) as error:
        return f'an error ({error})'
    finally:
        connection.close()


if __name__ == '__main__':
    for line in sys.stdin:
        os.write(1, ' '.join(examine(line.rstrip('\n')).split()).encode() + b'\n')
