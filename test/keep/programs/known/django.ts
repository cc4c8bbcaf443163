import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, expectContent, fetched, uploadOf } from './support.js';

/** Django derives the name of an upload from the files that exist. The URLs depend on a generated secret. */
const SITE = `from pathlib import Path

import django
from django.conf import settings
from django.core.management.utils import get_random_secret_key

data = Path("${DATA}").resolve()
secret = data / "secret"
if not secret.exists():
    secret.write_text(get_random_secret_key())
settings.configure(
    SECRET_KEY=secret.read_text(),
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    MEDIA_ROOT=data / "media",
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": data / "db.sqlite3"}},
)
django.setup()

from django.core import signing
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.http import FileResponse, HttpResponse
from django.urls import path


class Document(models.Model):
    title = models.TextField()
    file = models.FileField(upload_to="documents/%Y/%m")

    class Meta:
        app_label = "site"


def upload(request):
    document = Document.objects.create(title=request.POST["title"], file=request.FILES["file"])
    return HttpResponse(signing.dumps(document.id))


def download(request, token):
    return FileResponse(Document.objects.get(id=signing.loads(token)).file.open())


def add_row(request):
    return HttpResponse(Document.objects.create(title=request.POST["title"]).id)


def show_row(request, id):
    return HttpResponse(Document.objects.get(id=id).title)


if Document._meta.db_table not in connection.introspection.table_names():
    with connection.schema_editor() as editor:
        editor.create_model(Document)
connection.close()
urlpatterns = [path("", upload), path("<token>", download), path("rows/", add_row), path("rows/<id>", show_row)]
application = get_wsgi_application()
`;

const django: TriedProgram = {
  name: 'Django',
  directory: DATA,
  file: `${DATA}/db.sqlite3`,
  query: 'select title from site_document',
  install: (machine_dir) => writeFileSync(join(machine_dir, 'documents.py'), SITE),
  run: (port) => `${fetched('django/bin/gunicorn')} --preload --workers 2 --bind 127.0.0.1:${port} documents`,
  write: (url, title) => httpRequest(url, { body: uploadOf(title, 'file', { title }) }),
  verify: async (url, text, _, token) => expectContent(text, await httpRequest(`${url}/${String(token)}`)),
};

export default django;
